"""Python's side of tests/integration/core/values_test.ts, which describes the cases and runs this.

As a module, it declares the queue whose handler reports what it receives. As a script, it sends the
cases in the file that its argument names, and prints their outcomes as JSON.
"""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import trilog

LOSSY = [float("nan"), float("inf"), object(), print, b"bytes"]
client = trilog.Client()
queues = {name: client.queue(name, retries=0) for name in ("typescript", "python", "http")}
python, reports = queues["python"], client.queue("reports")
events = {name: client.event(f"for-{name}") for name in queues}
subscription = events["python"].subscription("report")


def report(job, path, value):
    reports.add([job.headers["case"], path, json.dumps(value)])


@subscription.handler
def report_arrival(job):
    data, path = job.data, job.headers["path"]
    if path == "restart" and job.restarts == 0:
        job.restart(data)
    if path == "store":
        job.progress([data])
        while (entry := client.kv.get(job.headers["case"])) is None:
            time.sleep(0.1)
        [data] = entry.json()
    report(job, path, data)
    return data


@python.handler(concurrency=32)
def pass_on(job):
    headers = job.headers
    if "path" in headers:
        return report_arrival(job)
    step = job.step("step", lambda _: job.data)
    job.step("save", lambda _: job.save("cursor", job.data))
    signal = job.wait_for("signal")
    child = queues[headers["child"]].child(job.data, headers={**headers, "path": "child"})
    [outcome] = job.children("children", [child])
    cursor = job.step("read", lambda _: job.saved("cursor"))
    seen = {"input": job.data, "step": step, "cursor": cursor, "signal": signal.value}
    for path, value in {**seen, "outcome": outcome.result}.items():
        report(job, path, value)
    job.send(queues[headers["child"]], job.data, headers={**headers, "path": "sent"})
    return job.data


def with_lossy_parts(value, seed):
    if isinstance(value, list):
        return [with_lossy_parts(item, seed) for item in value]
    if isinstance(value, dict):
        return {key: with_lossy_parts(item, seed) for key, item in value.items()}
    return LOSSY[seed % len(LOSSY)] if value == "$lossy" else value


def send_on_library_paths(case, value):
    """Returns the progress that arrives."""
    queue, name = queues[case["worker"]], case["name"]
    events[case["worker"]].publish(value, headers={"case": name, "path": "event"})
    queue.add(value, headers={"case": name, "path": "restart"})
    statuses = queue.add(value, headers={"case": name, "path": "store"}).watch(120)
    [progress] = next(one.progress for one in statuses if one.progress is not None)
    client.kv.set(name, [value])
    return json.dumps(progress)


def send(case):
    queue, name = queues[case["worker"]], case["name"]
    value = with_lossy_parts(json.loads(case["text"]), case["seed"])
    try:
        job = queue.add(value, headers={"case": name, "child": case["child"]})
        job.signal("signal", value)
        queue.schedules.set(name, "0 0 29 2 *", value, headers={"case": name, "path": "schedule"})
        queue.schedules.run_now(name)
        progress = send_on_library_paths(case, value) if case["usesLibraryPaths"] else None
        return {"result": json.dumps(job.result(120)), "progress": progress}
    except trilog.TrilogError as error:
        return {"error": str(error)}


if __name__ == "__main__":
    with open(sys.argv[1], encoding="utf-8") as file, ThreadPoolExecutor(8) as pool:
        print(json.dumps(list(pool.map(send, json.load(file)))))
