"""Enqueues or runs Celery tasks, with the settings of docs/guides/job-queues.md.

queues_test.go describes the environment variables and the output.

Usage: celery_jobs.py produce|work
"""

import itertools
import json
import os
import sys
import time

from celery import Celery

QUEUE = os.environ["QUEUE"]
BATCH = int(os.environ["BATCH"])

app = Celery("jobs")
app.conf.task_default_queue = QUEUE
app.conf.broker_url = ";".join(f"sentinel://{address}" for address in os.environ["SENTINELS"].split())
app.conf.broker_transport_options = {
    "master_name": "mymaster",
    "sentinel_kwargs": {"socket_timeout": 1},
    "socket_timeout": 10,
}


def report(n, error=None):
    # Celery redirects sys.stdout to its log.
    os.write(1, (json.dumps({"n": n, "at": time.time(), "error": error}) + "\n").encode())


@app.task(name="job")
def job(n):
    time.sleep(int(os.environ["JOB_MS"]) / 1000)
    report(n)


def wait_for_room():
    while True:
        time.sleep(0.005)
        with app.pool.acquire(block=True) as connection:
            if connection.default_channel.client.llen(QUEUE) < 2 * BATCH:
                return


def produce():
    for n in itertools.count(1):
        try:
            if n % BATCH == 0:
                wait_for_room()
            job.delay(n)
        except Exception as error:
            report(n, repr(error))
        else:
            report(n)


def work():
    app.worker_main(["worker", "--concurrency", os.environ["CONCURRENCY"], "--loglevel", "WARNING"])


if sys.argv[1] == "produce":
    produce()
else:
    work()
