/**
 * These tests check that the simulator's checker for work groups detects each violated guarantee.
 */

import { assertThrows } from "@std/assert";
import type { Call } from "../../../../lib/verify/sim/deployment/lost_responses.ts";
import {
  type DeadLetter,
  WorkChecker,
} from "../../../../lib/verify/sim/deployment/work_checker.ts";
import { BrokenInvariant } from "../../../../lib/verify/sim/oracle.ts";
import type { Outcome, WorkJob } from "../../../../lib/queue/protocol/work.ts";

const LEASE_MS = 1_000;
const RETRIES = 2;

/** A scripted partition whose jobs are delivered to workers and finished at given times. */
class Scenario {
  term = 1;
  readonly judge: WorkChecker;
  letters: DeadLetter[] | null = null;

  constructor(ordered = false) {
    this.judge = new WorkChecker(LEASE_MS, RETRIES, () => false, () => this.term, ordered);
  }

  job(offset: number, delivery: number, more: Partial<WorkJob> = {}): WorkJob {
    const place = { topic: "t", partition: 0, sharePartition: 1, offset, delivery };
    const content = { timestampMs: 0, key: null, value: null, headers: [] };
    return { ...place, ...content, attempt: 1, isSuspect: false, ...more };
  }

  deliver(worker: string, atMs: number, ...jobs: WorkJob[]): void {
    this.call({ worker, results: [], maxJobs: 9, leased: null }, atMs, jobs);
  }

  report(worker: string, atMs: number, job: WorkJob, outcome: Outcome): void {
    const results = [{ ...job, outcome, delayMs: null, error: null }];
    this.call({ worker, results, maxJobs: 0, leased: null }, atMs, []);
  }

  /** Sends a request for jobs whose response is lost. */
  loseResponse(worker: string, sentMs: number, sequence: number): void {
    const request = { worker, results: [], maxJobs: 9, leased: null, sequence };
    this.judge.recordRequest({ request, sentMs, term: this.term });
  }

  call(request: Call["request"], atMs: number, jobs: WorkJob[]): void {
    const call = { request, sentMs: atMs - 1, term: this.term };
    this.judge.recordRequest(call);
    this.judge.recordResponse(call, {
      jobs,
      leaseMs: LEASE_MS,
      lost: [],
      timeoutMs: 0,
      mayPrefetch: true,
    }, atMs);
  }

  audit(state: "finished" | "dead", ordered = false, offsets = [0, 1]): void {
    const partition = { topic: "t", partition: 0, offsets, startOffset: 0, stateOf: () => state };
    const letters = { letters: this.letters, mayLackDeadLetters: false, valueOf: () => "v" };
    this.judge.audit({ ...partition, ...letters }, ordered);
  }

  /** Makes the first job fail the given number of times. */
  failFirstJob(times: number): void {
    for (let attempt = 1; attempt <= times; attempt += 1) {
      this.deliver("a", 20 * attempt, this.job(0, attempt, { attempt }));
      this.report("a", 20 * attempt + 10, this.job(0, attempt), "retry");
    }
  }
}

function assertViolation(message: string, play: (scenario: Scenario) => void): void {
  assertThrows(() => play(new Scenario()), BrokenInvariant, message);
}

Deno.test("a job has only one worker while that worker's lease is valid", () => {
  const first = new Scenario();
  first.deliver("a", 10, first.job(0, 1));
  first.deliver("b", 10 + LEASE_MS, first.job(0, 2, { attempt: 2 }));
  assertViolation("is leased to both a and b", (scenario) => {
    scenario.deliver("a", 10, scenario.job(0, 1));
    scenario.deliver("b", 500, scenario.job(0, 2, { attempt: 2 }));
  });
  assertViolation("was done, but is delivered", (scenario) => {
    scenario.deliver("a", 10, scenario.job(0, 1));
    scenario.report("a", 20, scenario.job(0, 1), "done");
    scenario.deliver("b", 30, scenario.job(0, 2, { attempt: 2 }));
  });
});

Deno.test("jobs are not lost, attempts are counted correctly, and keys keep their order", () => {
  const run = (scenario: Scenario, second: Partial<WorkJob>, overlap = false) => {
    const key = new Uint8Array([1]);
    const [one, other] = [scenario.job(0, 1, { key }), scenario.job(1, 3, { key, ...second })];
    scenario.deliver("a", 10, one);
    if (overlap) scenario.deliver("b", 15, other);
    scenario.report("a", 20, one, "done");
    if (!overlap) scenario.deliver("b", 25, other);
    scenario.report("b", 30, other, "done");
    scenario.audit("finished", true);
  };
  run(new Scenario(), {});
  assertViolation("has attempt 3, not 1 to 1", (scenario) => run(scenario, { attempt: 3 }));
  assertViolation("overtakes offset 0", (scenario) => run(scenario, {}, true));
  assertViolation(
    "is finished, but no worker completed it",
    (scenario) => scenario.audit("finished"),
  );
  assertViolation("is dead, but was not rejected", (scenario) => scenario.audit("dead"));
});

Deno.test("a job is dead after its last attempt, not before, and is not delivered again", () => {
  const run = (scenario: Scenario, failures: number) => {
    scenario.failFirstJob(failures);
    scenario.audit("dead", false, [0]);
  };
  run(new Scenario(), RETRIES + 1);
  assertViolation("is dead, but was not rejected", (scenario) => run(scenario, RETRIES));
  assertViolation(
    "has attempt 4, which exceeds the retry limit",
    (scenario) => run(scenario, RETRIES + 2),
  );
  assertViolation("was rejected, but is delivered", (scenario) => {
    scenario.deliver("a", 10, scenario.job(0, 1));
    scenario.report("a", 20, scenario.job(0, 1), "reject");
    scenario.deliver("b", 30, scenario.job(0, 2, { attempt: 2 }));
  });
});

Deno.test("a dead job has one dead letter, with its value and its number of attempts", () => {
  const letter = { jobId: "t/0/0", tries: RETRIES + 1, value: "v" };
  const run = (scenario: Scenario, letters: DeadLetter[], failures = RETRIES + 1) => {
    scenario.failFirstJob(failures);
    scenario.letters = letters;
    scenario.audit("finished", false, [0]);
  };
  run(new Scenario(), [letter]);
  assertViolation("is finished, but no worker completed it", (scenario) => run(scenario, []));
  assertViolation("has 2 dead letters", (scenario) => run(scenario, [letter, letter]));
  assertViolation("a dead letter with w", (scenario) => run(scenario, [{ ...letter, value: "w" }]));
  assertViolation(
    "a dead letter after 1 attempts",
    (scenario) => run(scenario, [{ ...letter, tries: 1 }]),
  );
  assertViolation("is dead, but was not rejected", (scenario) => run(scenario, [letter], 1));
});

Deno.test("a call that lists no job renews its lease only with the coordinator that delivered it", () => {
  const run = (scenario: Scenario, term: number) => {
    scenario.deliver("a", 10, scenario.job(0, 1));
    scenario.term = term;
    scenario.deliver("a", 500);
    scenario.deliver("b", 200 + LEASE_MS, scenario.job(0, 2, { attempt: 2 }));
  };
  run(new Scenario(), 2);
  assertViolation("is leased to both a and b", (scenario) => run(scenario, 1));
});

Deno.test("in an ordered group a late done neither finishes a running job nor frees its key", () => {
  const key = new Uint8Array([1]);
  const afterLateDone = () => {
    const scenario = new Scenario(true);
    scenario.deliver("a", 10, scenario.job(0, 1, { key }));
    scenario.deliver("b", 2_000, scenario.job(0, 2, { key, attempt: 2 }));
    scenario.report("a", 2_100, scenario.job(0, 1), "done");
    return scenario;
  };
  const retried = afterLateDone();
  retried.report("b", 2_200, retried.job(0, 2), "retry");
  retried.deliver("c", 2_300, retried.job(0, 3, { key, attempt: 3 }));
  const overlapping = afterLateDone();
  const startNext = () => overlapping.deliver("a", 2_200, overlapping.job(1, 3, { key }));
  assertThrows(startNext, BrokenInvariant, "starts while b runs a job of its key");
});

Deno.test("a lost response excuses an attempt only if its worker may have crashed, or it was the second", () => {
  const run = (scenario: Scenario, losses: number, reportMs: number, isSuspect = true) => {
    for (let sequence = 1; sequence <= losses; sequence += 1) {
      scenario.loseResponse("a", 10, sequence);
    }
    scenario.call({ worker: "a", results: [], maxJobs: 9, leased: [], sequence: 9 }, reportMs, []);
    scenario.deliver("b", 5_000, scenario.job(0, 7, { attempt: 2, isSuspect }));
    scenario.report("b", 5_010, scenario.job(0, 7), "done");
    scenario.audit("finished", false, [0]);
  };
  run(new Scenario(), 1, 2 * LEASE_MS);
  run(new Scenario(), 2, 100);
  assertViolation("has attempt 2, not 1 to 1", (scenario) => run(scenario, 1, 100));
  assertViolation("has attempt 2, not 1 to 1", (scenario) => run(scenario, 1, 2 * LEASE_MS, false));
});

Deno.test("a prefetched job whose lease expires loses no attempt", () => {
  assertViolation("has attempt 2, not 1 to 1", (scenario) => {
    const request = { worker: "a", results: [], maxJobs: 9, leased: null, immediate: 0 };
    scenario.call(request, 10, [scenario.job(0, 1)]);
    scenario.deliver("b", 5_000, scenario.job(0, 2, { attempt: 2, isSuspect: true }));
    scenario.report("b", 5_010, scenario.job(0, 2), "done");
    scenario.audit("finished", false, [0]);
  });
});
