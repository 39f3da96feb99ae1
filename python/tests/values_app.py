"""Python's side of tests/integration/core/values_test.ts, which describes the cases and runs this.

As a module, it declares the queue whose handler reports what it receives. As a script, it sends the
cases in the file that its argument names, and prints their outcomes as JSON.
"""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import trilog

LOSSY = [float("nan"), (1, 2), {7: "a"}, Decimal("1.10"), {1}, b"bytes"]
SETTINGS = {"retries": 0, "strict_values": True}
client = trilog.Client()
queues = {name: client.queue(name, **SETTINGS) for name in ("typescript", "python", "http")}
python, reports = queues["python"], client.queue("reports")


def report(job, path, value):
    reports.add([job.headers["case"], path, json.dumps(value)])


@python.handler(concurrency=8)
def pass_on(job):
    headers = job.headers
    if "path" in headers:
        report(job, headers["path"], job.data)
        return job.data
    step = job.step("step", lambda _: job.data)
    job.step("save", lambda _: job.save("cursor", job.data))
    signal = job.wait_for("signal")
    child = queues[headers["child"]].child(job.data, headers={**headers, "path": "child"})
    [outcome] = job.children("children", [child])
    cursor = job.step("read", lambda _: job.saved("cursor"))
    seen = {"input": job.data, "step": step, "cursor": cursor, "signal": signal.value}
    for path, value in {**seen, "outcome": outcome.result}.items():
        report(job, path, value)
    return job.data


def with_lossy_parts(value, seed):
    if isinstance(value, list):
        return [with_lossy_parts(item, seed) for item in value]
    if isinstance(value, dict):
        return {key: with_lossy_parts(item, seed) for key, item in value.items()}
    return LOSSY[seed % len(LOSSY)] if value == "$lossy" else value


def send(case):
    queue, name = queues[case["worker"]], case["name"]
    value = with_lossy_parts(json.loads(case["text"]), case["seed"])
    try:
        job = queue.add(value, headers={"case": name, "child": case["child"]})
        job.signal("signal", value)
        queue.schedules.set(name, "0 0 29 2 *", value, headers={"case": name, "path": "schedule"})
        queue.schedules.run_now(name)
        return {"result": json.dumps(job.result(120))}
    except trilog.TrilogError as error:
        return {"error": str(error)}


if __name__ == "__main__":
    with open(sys.argv[1], encoding="utf-8") as file, ThreadPoolExecutor(8) as pool:
        print(json.dumps(list(pool.map(send, json.load(file)))))
