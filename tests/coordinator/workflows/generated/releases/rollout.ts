/**
 * This module deploys the releases of one history. Each receives new jobs, is tested with
 * `replayJobs`, and takes every job a random part of its way. The last one must finish them all.
 */

import { Prng } from "../../../../../lib/base/prng.ts";
import { openChildSteps } from "../../../../../lib/coordinator/workflows/job_record.ts";
import type { History } from "./histories.ts";
import { JobJudge } from "./judge.ts";
import type { Code, Library, Observer, Prediction } from "./library.ts";
import { StoredJob } from "./stored_job.ts";

/** What can happen in a history. A summary counts the histories in which each has happened. */
export const TRAITS = {
  careful: "follow the manual in every release",
  held: "hold a job",
  heldUnversioned: "hold a job of version 0",
  rollback: "roll back",
  postponed: "keep a job from a lower version",
  healed: "let a job go on that a former release held, without a waiver for it",
  waived: "waive a stored entry",
  adopted: "run a job of version 0 under a version",
  restarted: "restart a job",
  killed: "kill a worker",
} as const;
export type Trait = keyof typeof TRAITS;

const JOBS_PER_RELEASE = 2;
const MAX_DELIVERIES = 200;

interface Subject {
  readonly job: StoredJob;
  readonly judge: JobJudge;
  readonly random: Prng;
  readonly complain: (problem: string) => void;
  isHeld: boolean;
}

export class Rollout {
  readonly problems: string[] = [];
  readonly traits = new Set<Trait>();
  runs = 0;
  private readonly subjects: Subject[] = [];
  private readonly random: Prng;
  private label = "";

  constructor(private readonly history: History, private readonly library: Library) {
    this.random = new Prng(history.seed).fork();
  }

  get jobs(): number {
    return this.subjects.length;
  }

  async run(): Promise<this> {
    const { releases, isCareful, usesThreads } = this.history;
    if (isCareful) this.traits.add("careful");
    for (const [at, release] of releases.entries()) {
      this.label = `release ${at} (${release.change}, version ${release.version})`;
      if (release.change === "rollback") this.traits.add("rollback");
      const isLast = release === releases.at(-1);
      for (let left = isLast ? 0 : JOBS_PER_RELEASE; left > 0; left -= 1) this.addJob();
      const code = { ...release, usesThreads };
      await this.deploy(isLast && !isCareful ? await this.repaired(code) : code, isLast);
      if (this.problems.length > 0) return this;
    }
    for (const { job, complain } of this.unfinished) complain(`it is still ${job.state}`);
    return this;
  }

  private get unfinished(): Subject[] {
    return this.subjects.filter(({ job }) => !job.isFinished);
  }

  private addJob(): void {
    const job = new StoredJob(this.jobs, this.random.pick([0, 0, 0, 1]));
    const complain = (problem: string) => this.complain(`job ${job.offset}: ${problem}`);
    const judge = new JobJudge(job, this.history.isCareful, complain);
    this.subjects.push({ job, judge, complain, random: this.random.fork(), isHeld: false });
  }

  private complain(problem: string): void {
    this.problems.push(`seed ${this.history.seed}, ${this.label}, ${problem}`);
  }

  /** Waives what a replay reports of the jobs that would not continue, and the waits that have had signals. */
  private async repaired(code: Code): Promise<Code> {
    const predictions = await this.replay(code);
    const waived = this.unfinished.flatMap(({ job }, at) => {
      const { outcome, uncalled } = predictions[at];
      const answered = job.record.steps.filter(({ signal }) => signal !== null);
      return outcome === "continues" ? [] : [...uncalled, ...answered.map(({ name }) => name)];
    });
    return { ...code, waived: [...new Set(waived)] };
  }

  /** Returns the predictions for the unfinished jobs. A release without a version gets none. */
  private async replay(code: Code): Promise<readonly Prediction[]> {
    if (code.version === 0) return [];
    const note: Observer["note"] = ([kind, name]) => {
      if (kind === "begun") this.complain(`the replay runs step ${name}`);
    };
    const unfinished = this.unfinished.map(({ job }) => job);
    const { hasFailed, jobs } = await this.library.replay(code, unfinished, note);
    if (hasFailed === jobs.every(({ outcome }) => outcome === "continues")) {
      this.complain(`the replay ${hasFailed ? "fails" : "passes"} against its own report`);
    }
    return jobs;
  }

  private async deploy(code: Code, isLast: boolean): Promise<void> {
    const predictions = await this.replay(code);
    await Promise.all(
      this.unfinished.map((one, at) => this.advance(one, code, predictions[at], isLast)),
    );
  }

  private async advance(
    subject: Subject,
    code: Code,
    prediction: Prediction | undefined,
    isLast: boolean,
  ): Promise<void> {
    const { job, judge, random } = subject;
    const count = isLast ? MAX_DELIVERIES : random.pick([0, 1, 1, 2, 2, 3, 5]);
    for (let at = 0; at < count && !job.isFinished; at += 1) {
      // The end of its children can let a job pass the wait at which a replay would hold it.
      const mayDiffer = prediction?.outcome === "held" && openChildSteps(job.record).length > 0;
      // A signal for another wait wakes a job too, which then only repeats its open wait.
      if (!mayDiffer && random.chance(0.8)) job.answerWaits();
      const delivery = job.deliver(code.version);
      if (delivery === null) {
        this.traits.add("postponed");
        return judge.notePostponed(code, prediction);
      }
      const killAt = random.chance(isLast ? 0.05 : 0.35) ? random.below(10) : Infinity;
      await this.deliver(subject, code, delivery, prediction, killAt);
      if (subject.isHeld) return;
    }
  }

  /** `killAt` counts the moments before and after each write. */
  private async deliver(
    subject: Subject,
    code: Code,
    delivery: object,
    prediction: Prediction | undefined,
    killAt: number,
  ): Promise<void> {
    const { job, judge } = subject;
    const stored = new Set(job.record.steps.map(({ name }) => name));
    let [moment, isKilled, hasWaived] = [0, false, false];
    const passMoment = () => isKilled ||= moment++ === killAt;
    this.runs += 1;
    judge.beginRun(code);
    const report = await this.library.run(code, delivery, {
      note: (event) => {
        if (isKilled) return;
        hasWaived ||= event[0] === "waive" && stored.has(event[1]);
        if (event[0] === "signal") job.signal(event[1]);
        else judge.note(event);
      },
      write: (call) => {
        if (passMoment()) return null;
        const response = job.write(code.version === 0 ? { ...call, version: 0 } : call);
        judge.noteWrite(call);
        if (call.kind === "restart") this.traits.add("restarted");
        return passMoment() ? null : response;
      },
    });
    if (report === null && !isKilled) subject.complain("its run never ends");
    const ending = isKilled ? null : report;
    job.end(ending ?? { outcome: "release", isCutOff: true });
    judge.endRun(ending, prediction);
    const isHeld = ending?.isMismatch ?? false;
    if (isHeld) this.traits.add(judge.isStrict ? "held" : "heldUnversioned");
    else if (hasWaived) this.traits.add("waived");
    else if (subject.isHeld) this.traits.add("healed");
    if (isKilled) this.traits.add("killed");
    if (code.version > 0 && !judge.isStrict) this.traits.add("adopted");
    subject.isHeld = isHeld;
  }
}
