/** What the judge of work groups calls a broken promise. */

import { assertThrows } from "@std/assert";
import {
  type Call,
  type DeadLetter,
  WorkJudge,
} from "../../../../lib/tools/sim/deployment/work_judge.ts";
import { BrokenInvariant } from "../../../../lib/tools/sim/oracle.ts";
import type { Outcome, WorkJob } from "../../../../lib/queue/protocol/work.ts";

const LEASE_MS = 1_000;
const RETRIES = 2;

/** A partition whose jobs workers get and finish at certain times. */
class Story {
  term = 1;
  readonly judge: WorkJudge;
  letters: DeadLetter[] | null = null;

  constructor(ordered = false) {
    this.judge = new WorkJudge(LEASE_MS, RETRIES, () => false, () => this.term, ordered);
  }

  job(offset: number, delivery: number, more: Partial<WorkJob> = {}): WorkJob {
    const place = { topic: "t", partition: 0, lane: 1, offset, delivery };
    const content = { timestampMs: 0, key: null, value: null, headers: [] };
    return { ...place, ...content, attempt: 1, ...more };
  }

  takes(worker: string, atMs: number, ...jobs: WorkJob[]): void {
    this.call({ worker, results: [], room: 9, held: null }, atMs, jobs);
  }

  says(worker: string, atMs: number, job: WorkJob, outcome: Outcome): void {
    const results = [{ ...job, outcome, pauseMs: null }];
    this.call({ worker, results, room: 0, held: null }, atMs, []);
  }

  private call(request: Call["request"], atMs: number, jobs: WorkJob[]): void {
    const call = { request, sentMs: atMs - 1, term: this.term };
    this.judge.sent(call);
    this.judge.answered(call, { jobs, leaseMs: LEASE_MS, lost: [] }, atMs);
  }

  audit(state: "finished" | "dead", ordered = false, offsets = [0, 1]): void {
    const partition = { topic: "t", partition: 0, offsets, startOffset: 0, stateOf: () => state };
    const letters = { letters: this.letters, mayLackLetters: false, valueOf: () => "v" };
    this.judge.audit({ ...partition, ...letters }, ordered);
  }

  /** The first job fails so often. */
  fails(times: number): void {
    for (let attempt = 1; attempt <= times; attempt += 1) {
      this.takes("a", 20 * attempt, this.job(0, attempt, { attempt }));
      this.says("a", 20 * attempt + 10, this.job(0, attempt), "retry");
    }
  }
}

function breaks(promise: string, tell: (story: Story) => void): void {
  assertThrows(() => tell(new Story()), BrokenInvariant, promise);
}

Deno.test("a job is with one worker while that has its lease", () => {
  const first = new Story();
  first.takes("a", 10, first.job(0, 1));
  first.takes("b", 10 + LEASE_MS, first.job(0, 2, { attempt: 2 }));
  breaks("is with a and with b", (story) => {
    story.takes("a", 10, story.job(0, 1));
    story.takes("b", 500, story.job(0, 2, { attempt: 2 }));
  });
  breaks("was done, and is handed out", (story) => {
    story.takes("a", 10, story.job(0, 1));
    story.says("a", 20, story.job(0, 1), "done");
    story.takes("b", 30, story.job(0, 2, { attempt: 2 }));
  });
});

Deno.test("jobs are not lost, tries count right, and keys keep their order", () => {
  const run = (story: Story, second: Partial<WorkJob>, overlap = false) => {
    const key = new Uint8Array([1]);
    const [one, other] = [story.job(0, 1, { key }), story.job(1, 3, { key, ...second })];
    story.takes("a", 10, one);
    if (overlap) story.takes("b", 15, other);
    story.says("a", 20, one, "done");
    if (!overlap) story.takes("b", 25, other);
    story.says("b", 30, other, "done");
    story.audit("finished", true);
  };
  run(new Story(), {});
  breaks("has attempt 3, not 1 to 1", (story) => run(story, { attempt: 3 }));
  breaks("overtakes 0", (story) => run(story, {}, true));
  breaks("is finished, and nobody did it", (story) => story.audit("finished"));
  breaks("is dead, and nobody gave it up", (story) => story.audit("dead"));
});

Deno.test("a job dies with its last try, not before, and does not come again", () => {
  const run = (story: Story, failures: number) => {
    story.fails(failures);
    story.audit("dead", false, [0]);
  };
  run(new Story(), RETRIES + 1);
  breaks("is dead, and nobody gave it up", (story) => run(story, RETRIES));
  breaks("has attempt 4, after its last", (story) => run(story, RETRIES + 2));
  breaks("was given up, and is handed out", (story) => {
    story.takes("a", 10, story.job(0, 1));
    story.says("a", 20, story.job(0, 1), "reject");
    story.takes("b", 30, story.job(0, 2, { attempt: 2 }));
  });
});

Deno.test("a dead job has one dead letter, with its value and its tries", () => {
  const letter = { place: "t/0/0", tries: RETRIES + 1, value: "v" };
  const run = (story: Story, letters: DeadLetter[], failures = RETRIES + 1) => {
    story.fails(failures);
    story.letters = letters;
    story.audit("finished", false, [0]);
  };
  run(new Story(), [letter]);
  breaks("is finished, and nobody did it", (story) => run(story, []));
  breaks("has 2 dead letters", (story) => run(story, [letter, letter]));
  breaks("a dead letter with w", (story) => run(story, [{ ...letter, value: "w" }]));
  breaks("a dead letter after 1 tries", (story) => run(story, [{ ...letter, tries: 1 }]));
  breaks("is dead, and nobody gave it up", (story) => run(story, [letter], 1));
});

Deno.test("a call that names no job renews it with the leader that gave it, and with no other", () => {
  const run = (story: Story, term: number) => {
    story.takes("a", 10, story.job(0, 1));
    story.term = term;
    story.takes("a", 500);
    story.takes("b", 200 + LEASE_MS, story.job(0, 2, { attempt: 2 }));
  };
  run(new Story(), 2);
  breaks("is with a and with b", (story) => run(story, 1));
});

Deno.test("in an ordered group a late done neither finishes a running job nor frees its key", () => {
  const key = new Uint8Array([1]);
  const afterLateDone = () => {
    const story = new Story(true);
    story.takes("a", 10, story.job(0, 1, { key }));
    story.takes("b", 2_000, story.job(0, 2, { key, attempt: 2 }));
    story.says("a", 2_100, story.job(0, 1), "done");
    return story;
  };
  const retried = afterLateDone();
  retried.says("b", 2_200, retried.job(0, 2), "retry");
  retried.takes("c", 2_300, retried.job(0, 3, { key, attempt: 3 }));
  const overlapping = afterLateDone();
  const startNext = () => overlapping.takes("a", 2_200, overlapping.job(1, 3, { key }));
  assertThrows(startNext, BrokenInvariant, "starts while b runs a job of its key");
});
