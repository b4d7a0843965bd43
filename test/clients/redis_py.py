"""Writes one key after the other through redis-py, and prints how each write ended.

Usage: redis_py.py MASTER PREFIX HOST:PORT...

With SENTINEL_USER, SENTINEL_PASSWORD and SENTINEL_TLS, a directory with ca.crt, client.crt and client.key, the
Sentinels are spoken to by TLS and with that login; the master is not.
"""

import json
import os
import sys
import time

from redis.exceptions import ConnectionError, ReadOnlyError, TimeoutError
from redis.sentinel import Sentinel


def sentinel_options():
    options = {"socket_timeout": 0.1}
    tls = os.environ.get("SENTINEL_TLS")
    if tls:
        options |= {
            "socket_timeout": 1,
            "username": os.environ.get("SENTINEL_USER"),
            "password": os.environ["SENTINEL_PASSWORD"],
            "ssl": True,
            "ssl_ca_certs": f"{tls}/ca.crt",
            "ssl_certfile": f"{tls}/client.crt",
            "ssl_keyfile": f"{tls}/client.key",
        }
    return options


def main():
    name, prefix, *addresses = sys.argv[1:]
    sentinel = Sentinel([tuple(a.rsplit(":", 1)) for a in addresses], sentinel_kwargs=sentinel_options())
    master = sentinel.master_for(name, socket_timeout=0.1)
    # A clock that runs evenly, and that can be compared with the test's.
    start = time.time() - time.monotonic()

    n = 0
    while True:
        n += 1
        outcome = {"n": n}
        try:
            master.set(f"{prefix}:{n}", n)
        except (ConnectionError, ReadOnlyError, TimeoutError) as e:
            outcome["error"] = f"{type(e).__name__}: {e}"
        outcome["at"] = start + time.monotonic()
        print(json.dumps(outcome), flush=True)
        time.sleep(0.005)


main()
