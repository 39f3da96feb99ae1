/** These tests grade Python submissions: the report of each failure, and repeatable seeds. */

import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { join } from "@std/path";
import { summaryOf } from "../../../lib/course/grade/summary.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { failuresOf, findPython, gradeFiles, locationOf } from "./grading.ts";
import { type Change, solution } from "./mistakes.ts";

const ignore = findPython() === null;
const ROOT = join(import.meta.dirname!, "../../..");
const ELECTION = "        last = [self.term_at";

/** Inserts lines at the start of the coroutine that requests a vote. */
function inElection(...lines: string[]): Change {
  return [ELECTION, lines.map((line) => `        ${line}\n`).join("") + ELECTION];
}

Deno.test("our Python passes ruff and mypy", { ignore: findModernPython() === null }, async () => {
  const cache = temporaryDirectory();
  const python = await pythonWithTools();
  const [starter, runtime] = ["docs/course/python", "lib/course/languages/python/trilog_guest"];
  const ruff = ["--no-cache", "--config", join(PACKAGE, "pyproject.toml"), starter, runtime];
  await outputOf([python, "-m", "ruff", "check", ...ruff], { cwd: ROOT });
  await outputOf([python, "-m", "ruff", "format", "--check", ...ruff], { cwd: ROOT });
  const mypy = [
    python,
    "-m",
    "mypy",
    "--strict",
    "--python-version=3.15",
    "--cache-dir",
    cache,
  ];
  const options = { cwd: ROOT, env: { MYPYPATH: starter } };
  await outputOf([...mypy, starter, runtime], options);
  await outputOf([...mypy, "tests/course/languages/solutions/raft.py"], options);
});

const FAILURES: Record<string, readonly [Change, name: string, message: RegExp]> = {
  syntax: [inElection("if peer  # here"), "SyntaxError", /expected ':'/],
  package: [["import json", "import json, grpc  # here"], "ModuleNotFoundError", /'grpc'/],
  task: [inElection("self.log[7]  # here"), "IndexError", /out of range/],
  sleep: [
    inElection("time.sleep(0.1)  # here"),
    "BlockingCallError",
    /^time.sleep .*asyncio.sleep/,
  ],
  swallowed: [
    inElection("try:", "    time.sleep(0.1)  # here", "except Exception:", "    pass"),
    "BlockingCallError",
    /^time.sleep/,
  ],
  thread: [
    inElection("import threading", "threading.Thread(target=print).start()  # here"),
    "BlockingCallError",
    /^a thread \(threading.Thread\)/,
  ],
  executor: [
    inElection("await asyncio.to_thread(print)  # here"),
    "BlockingCallError",
    /to_thread/,
  ],
  queue: [inElection("import queue", "queue.Queue().get()  # here"), "BlockingCallError", /queue/],
  polls: [
    inElection("while True:", "    await asyncio.sleep(0)  # here"),
    "BusyLoopError",
    /never/,
  ],
  message: [inElection('await self.peers[0].call({"a": b""})  # here'), "TypeError", /JSON/],
  response: [
    [
      "-> Message:\n        response = self.vote(",
      "-> Message:  # here\n        return\n        response = self.vote(",
    ],
    "MethodError",
    /must be a dict, not NoneType/,
  ],
  deadlock: [
    [
      "        response = self.vote(",
      "        lock = asyncio.Lock()\n        await lock.acquire()\n" +
      "        await lock.acquire()  # here\n        response = self.vote(",
    ],
    "deadlock",
    /is waiting for a lock.*every path releases the lock/,
  ],
};

Deno.test("a failure of a Python program names the student's line", { ignore }, async () => {
  const files = Object.fromEntries(
    Object.entries(FAILURES).map(([name, [change]]) => [`${name}.py`, solution("python", change)]),
  );
  const { byName } = await gradeFiles(files, { only: ["initial election"] });
  for (const [name, [, kind, message]] of Object.entries(FAILURES)) {
    const [{ passed, exception, message: reason }] = byName[name].marks;
    const line = locationOf("raft.py", files[`${name}.py`], "# here");
    assertEquals(
      [name, passed, exception?.name, exception?.stack[0]],
      [name, false, kind, line],
      reason!,
    );
    assertMatch(exception!.message, message);
  }
  assertMatch(summaryOf(byName.task).at(-1)!, /repeat it with: .* --unsandboxed$/);
});

Deno.test("an infinite loop in Python ends at the limit", { ignore }, async () => {
  const files = { "ann.py": solution("python", inElection("while True: pass")) };
  const { byName } = await gradeFiles(files, { only: ["initial election"], limit: 1_000 });
  assertMatch(failuresOf(byName.ann)[0], /check for an infinite loop/);
});

Deno.test("short timers explain why a Python program reaches the limit", { ignore }, async () => {
  const polls = inElection(
    "for count in range(10**9):",
    "    await asyncio.sleep(1e-6)",
    '    if count == 50: print("still polling")',
  );
  const options = { only: ["initial election"], limit: 1_000, showOutput: true };
  const { byName } = await gradeFiles({ "bob.py": solution("python", polls) }, options, "polling");
  assertMatch(failuresOf(byName.bob)[0], /within 1 s: a timer fires at intervals .* at raft.py/);
});

Deno.test("Python's wrong units and applied entries are named", { ignore }, async () => {
  const { byName } = await gradeFiles({
    "entry.py": solution("python", ["*self.log[self.applied - self.base]", "1, self.log[-1]"]),
    "long.py": solution("python", ["sleep(deadline - time.monotonic())", "sleep(300)"]),
    "polled.py": solution(
      "python",
      ["sleep(deadline - time.monotonic())", "sleep(0.05)"],
      ["self.deadline != deadline", "time.monotonic() < self.deadline"],
      ["TIMEOUT = 0.4", "TIMEOUT = 400"],
    ),
  }, { only: ["basic agreement"] });
  assertMatch(failuresOf(byName.entry)[0], /the applied command must be the str/);
  assertMatch(failuresOf(byName.long)[0], /first wakes after 300 s: .* in seconds/);
  assertMatch(failuresOf(byName.polled)[0], /its timeout is in seconds/);
});

Deno.test("Python does not run without --unsandboxed", async () => {
  const directory = temporaryDirectory();
  const mark = join(directory, "ran");
  const files = { "ann/raft.py": `open(${JSON.stringify(mark)}, "w")` };
  const { byName } = await gradeFiles(files, { only: ["initial election"], unsandboxed: false });
  assertMatch(summaryOf(byName.ann)[0], /^ann: not graded: Python has no sandbox.*--unsandboxed/);
  assertEquals([...Deno.readDirSync(directory)], []);
});

Deno.test(
  "each Python server has its own copy of the submission's modules",
  { ignore },
  async () => {
    const counts: Change = [
      "        self.peers = peers\n",
      "        import pickle, helper\n        helper.made.append(pickle.dumps(helper.Note()))\n" +
      "        assert len(helper.made) == 1\n        self.note = helper.Note()\n        self.peers = peers\n",
    ];
    const { byName } = await gradeFiles({
      "ann/src/raft.py": solution(
        "python",
        counts,
        inElection("import pickle", "pickle.dumps(self.note)"),
      ),
      "ann/src/helper.py": "made = []\nclass Note: pass\n",
      "ann/src/course.py": "raise SystemExit",
    }, { only: ["initial election"], seeds: 2 });
    assertEquals(failuresOf(byName.ann), []);
  },
);

Deno.test(
  "a seed repeats what a Python program prints, also in its replay",
  { ignore },
  async () => {
    const noisy = inElection(
      "import datetime, logging, uuid",
      "calls = [asyncio.sleep(0.001, number) for number in range(9)]",
      "order = [await call for call in asyncio.as_completed(calls)]",
      "done, _ = await asyncio.wait([asyncio.create_task(asyncio.sleep(0, n)) for n in range(9)])",
      'print("noise", uuid.uuid4(), random.Random().random(), order, [task.result() for task in done])',
      'logging.getLogger().warning("%s %s %s", datetime.datetime.now(), time.time(), list({"a", "b", "c"}))',
      "assert term < 3",
    );
    const files = { "ann.py": solution("python", noisy) };
    const options = { only: ["many elections"], showOutput: true };
    const both = await gradeFiles(files, { ...options, seeds: 2 });
    const second = await gradeFiles(files, { ...options, seed: 2 });
    const { length } = second.warnings;
    assert(length > 10);
    assertEquals(both.warnings.slice(-length), second.warnings);
    assertNotEquals(both.warnings[1], second.warnings[1]);
    assert(Object.values(second.pages)[0].includes(/noise \S+/.exec(second.warnings[1])![0]));
  },
);

Deno.test("a missing await and a heartbeat in milliseconds are named", { ignore }, async () => {
  const { byName } = await gradeFiles({
    "task.py": solution("python", ["self.spawn(self.watch_deadline())", "self.watch_deadline()"]),
    "value.py": solution(
      "python",
      inElection("reply = self.peers[peer].call({})", 'reply["term"]'),
    ),
    "unit.py": solution("python", ["sleep(0.001)", "sleep(100)"]),
  }, { only: ["initial election"] });
  assertMatch(failuresOf(byName.task)[0], /watch_deadline' was never awaited at raft.py:\d+/);
  assertMatch(failuresOf(byName.value)[0], /reply has not been awaited/);
  assertMatch(failuresOf(byName.unit)[0], /a timer at raft.py:\d+ lasts 10 s or more/);
});
