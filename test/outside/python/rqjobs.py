"""Workers of RQ while nodes are killed: python3 rqjobs.py PORT SECONDS

It adds jobs for that long and ends with 0 when each of them is done, with its result.
"""

import multiprocessing
import sys
import time

import redis
import rq

WORKERS = 3
PATIENCE = 60  # seconds, for what is left in the end
SILENCE = 3  # seconds after which a job is taken from a worker that has lost its connection

BROKEN = (redis.exceptions.ConnectionError, redis.exceptions.TimeoutError)


def square(n):
    return n * n


class Worker(rq.SimpleWorker):
    exponential_backoff_factor = 1.0


def connect(port):
    return redis.Redis(port=port, socket_connect_timeout=5)


def work(port):
    """Is a worker. RQ's end with the connection in the middle of a job, and are started again, as by a supervisor."""
    while True:
        try:
            Worker(["jobs"], connection=connect(port)).work(logging_level="CRITICAL")
        except BROKEN:
            pass
        time.sleep(0.1)


def persist(call):
    while True:
        try:
            return call()
        except BROKEN:
            time.sleep(0.05)


def add(queue, seconds):
    count, end = 0, time.time() + seconds
    while time.time() < end:
        persist(lambda: queue.enqueue("rqjobs.square", count, job_id=f"job-{count}"))
        count += 1
    return count


def finish(queue, client, count):
    """Waits for all jobs, and returns how many were given back.

    RQ pops a job first and notes then that it is being done. What a worker had popped when its connection broke is in no list any more, so the job,
    which is still there, is added again.
    """
    left, given, quiet = set(range(count)), 0, time.time() + SILENCE
    end = time.time() + PATIENCE
    while left:
        for n in sorted(left):
            job = rq.job.Job.fetch(f"job-{n}", connection=client)  # an error if it is lost
            if job.is_finished:
                if job.result != n * n:
                    raise SystemExit(f"job {n} gave {job.result}, want {n * n}")
                left.discard(n)
                quiet = time.time() + SILENCE
        if left and time.time() > quiet:
            for n in sorted(left):
                queue.enqueue_job(rq.job.Job.fetch(f"job-{n}", connection=client))
            given += len(left)
            quiet = time.time() + SILENCE
        if time.time() > end:
            raise SystemExit(f"{len(left)} jobs of {count} were never done: {sorted(left)[:20]}")
        time.sleep(0.1)
    return given


def main():
    port, seconds = int(sys.argv[1]), float(sys.argv[2])
    workers = [multiprocessing.Process(target=work, args=(port,), daemon=True) for _ in range(WORKERS)]
    for w in workers:
        w.start()
    client = connect(port)
    queue = rq.Queue("jobs", connection=client)
    count = add(queue, seconds)
    given = persist(lambda: finish(queue, client, count))
    for w in workers:
        w.kill()
    print(f"{count} jobs, {given} given back")


if __name__ == "__main__":
    main()
