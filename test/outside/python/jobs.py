"""A job queue of Celery with retries, a delay and a chord, and locks of redis-py. It ends with 0 if all jobs were done once and a lock had one owner at a time."""

import sys
import threading

import redis
from celery import Celery, chord
from celery.contrib.testing.worker import start_worker

JOBS = 60
PATIENCE = 60  # seconds

port = int(sys.argv[1])
app = Celery("jobs", broker=f"redis://127.0.0.1:{port}/0", backend=f"redis://127.0.0.1:{port}/1")
app.conf.update(task_acks_late=True, worker_hijack_root_logger=False, broker_connection_retry_on_startup=True)
client = redis.Redis(port=port, db=2)


@app.task(bind=True, max_retries=2, default_retry_delay=0.05)
def square(self, n):
    if n % 10 == 0 and self.request.retries == 0:
        raise self.retry()
    client.hincrby("done", n, 1)
    return n * n


@app.task
def total(numbers):
    return sum(numbers)


def jobs():
    want = sum(n * n for n in range(JOBS))
    got = chord(square.s(n).set(countdown=0.1 if n % 7 == 0 else 0) for n in range(JOBS))(total.s()).get(timeout=PATIENCE)
    if got != want:
        raise SystemExit(f"the jobs gave {got}, want {want}")
    done = {int(n): int(times) for n, times in client.hgetall("done").items()}
    if done != {n: 1 for n in range(JOBS)}:
        raise SystemExit(f"jobs were not done once: {done}")


def locks():
    inside, failed = [], []

    def work():
        for _ in range(10):
            with client.lock("lock", timeout=60, sleep=0.001) as lock:
                inside.append(1)
                if len(inside) != 1:
                    failed.append("two have the lock")
                if not lock.extend(30) or not lock.reacquire():
                    failed.append("the lock was not extended")
                inside.pop()

    threads = [threading.Thread(target=work) for _ in range(6)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    if failed:
        raise SystemExit(failed[0])
    mine = client.lock("lock")
    mine.acquire()
    client.set("lock", "of another")
    try:
        mine.release()
    except redis.exceptions.LockNotOwnedError:
        return
    raise SystemExit("a lock was released by another than its owner")


locks()
with start_worker(app, pool="threads", concurrency=4, perform_ping_check=False, loglevel="ERROR"):
    jobs()
