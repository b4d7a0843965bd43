# The test puts the guide's block, which defines client, before this file.
# Usage: writer.py PREFIX sequential|concurrent
import itertools
import json
import os
import sys
import threading
import time

prefix, mode = sys.argv[1:]


def write(n):
    outcome = {"n": n}
    try:
        client.set(f"{prefix}:{n}", n)
    except Exception as e:
        outcome["error"] = f"{type(e).__name__}: {e}"[:100]
    outcome["at"] = time.time()
    os.write(1, (json.dumps(outcome) + "\n").encode())


for n in itertools.count(1):
    if mode == "concurrent":
        threading.Thread(target=write, args=(n,)).start()
    else:
        write(n)
    time.sleep(0.05)
