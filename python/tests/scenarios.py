"""Python's side of tests/integration/python/scenarios.ts, which describes the programs.

As a module, it declares queues whose handlers interpret programs. As a script, it reads scenarios
from its argument, runs them, and prints their outcomes as JSON.
"""

import asyncio
import json
import sys
from datetime import UTC, datetime

import trilog
from trilog.testing import run_job

SETTINGS = {"retries": 1, "backoff": 0}
client = trilog.Client()
queues = {name: client.queue(name, **SETTINGS) for name in ("typescript", "blocking", "asyncio")}
blocking, asynchronous = queues["blocking"], queues["asyncio"]
runs = {}


def count(job, name):
    runs[job.address, name] = runs.get((job.address, name), 0) + 1
    return runs[job.address, name]


def run_step(job, instruction, step):
    if "send" in instruction:
        job.send(instruction["send"], {"from": step.name})
    return step.idempotency_key if instruction.get("key") else count(job, step.name)


def resume(job, cursor):
    """Moves a cursor, and fails once afterwards."""

    def finish():
        if count(job, cursor) == 1:
            raise trilog.Retry("busy")
        return job.saved(cursor)

    async def finish_after(saving):
        await saving
        return finish()

    saving = job.save(cursor, job.saved(cursor, 0) + 1)
    return finish() if saving is None else finish_after(saving)


def begin(job, instruction):
    """Returns the value of an instruction, which an `AsyncJob` may have to await."""
    name = instruction.get("name")
    match instruction["do"]:
        case "value":
            return instruction["value"]
        case "attempt":
            return [job.attempt, job.is_last_attempt]
        case "key":
            return job.idempotency_key
        case "parent":
            return job.parent and job.parent.group
        case "fail" if count(job, "fail") <= instruction["times"]:
            raise trilog.Retry("busy")
        case "reject":
            raise trilog.PermanentError("hopeless")
        case "release" if count(job, "release") == 1:
            raise trilog.Release(delay=0)
        case "step":
            return job.step(name, lambda step: run_step(job, instruction, step))
        case "large":
            return job.step(name, lambda _: "x" * 4_200_000)
        case "nested":
            return job.step(name, lambda _: job.sleep("inner", 1))
        case "resume":
            return job.step("rows", lambda _: resume(job, name))
        case "sleep":
            return job.sleep(name, 0.05)
        case "until":
            return job.sleep_until(name, datetime(2020, 1, 1, tzinfo=UTC))
        case "wait":
            timeout = instruction.get("seconds")
            return job.wait_for(name, signals=instruction["signals"], timeout=timeout)
        case "children":
            child = queues[instruction["queue"]].child
            return job.children(name, map(child, instruction["programs"]))
        case "send":
            return job.send(instruction["topic"], {"from": "the end"})


def shown(instruction, value):
    if instruction["do"] == "children":
        return [[child.state, child.result, child.error] for child in value]
    return value


@blocking.handler(concurrency=10)
def interpret(job):
    return [shown(instruction, begin(job, instruction)) for instruction in job.data]


@asynchronous.handler(concurrency=10)
async def interpret_async(job):
    values = []
    for instruction in job.data:
        value = begin(job, instruction)
        values.append(shown(instruction, await value if asyncio.iscoroutine(value) else value))
    return values


async def outcome_of(client, scenario):
    job = await client.queue(scenario["queue"]).add(scenario["program"])
    for name, value in scenario.get("signals", {}).items():
        await job.signal(name, value)
    try:
        return {"result": await job.result(120)}
    except trilog.JobFailedError as error:
        return {"state": error.state, "attempts": error.attempts, "error": error.last_error.message}


def local_outcome_of(scenario):
    """Python stands in for the TypeScript handler of children."""
    signals = [trilog.Signal(*signal) for signal in scenario.get("signals", {}).items()]
    queue = queues[scenario["queue"]]
    run = run_job(queue, scenario["program"], signals=signals, children={"typescript": interpret})
    if run.state == "done":
        return {"result": run.result}
    return {"state": run.state, "attempts": len(run.errors), "error": str(run.errors[-1])}


async def main():
    async with trilog.AsyncClient() as client:
        scenarios = json.loads(sys.argv[1])
        print(json.dumps(await asyncio.gather(*(outcome_of(client, one) for one in scenarios))))


if __name__ == "__main__" and sys.argv[2:] == ["--without-server"]:
    print(json.dumps(list(map(local_outcome_of, json.loads(sys.argv[1])))))
elif __name__ == "__main__":
    asyncio.run(main())
