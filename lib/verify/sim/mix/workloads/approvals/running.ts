/**
 * A job of `approvals` waits for the votes that its own request causes, so it never ends if that
 * message stays behind or a vote is dropped.
 */

import { PermanentError, type Queue, type QueueJob } from "../../../../../client/mod.ts";
import { toTrilogError } from "../../../../../base/errors.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { backlogOf } from "../steps/backlog.ts";
import { QUIET, startWorker, withoutStack } from "../workers.ts";
import {
  type Approval,
  ApprovalLedger,
  APPROVALS,
  BALLOTS,
  mustDie,
  PARTS,
  type Proposal,
  QUEUES,
  resultOf,
} from "./ledger.ts";

const OPTIONS = { retries: 1_000, backoffMs: 20, longestBackoffMs: 200, leaseMs: 4_000 };
const NO_WARNINGS = { onWarning() {} };
const PROBE: Proposal = {
  votes: 1,
  voteMs: 0,
  // The operator may set a retention of one minute, which must outlast the wait.
  patienceMs: 30_000,
  remindMs: 0,
  children: 0,
  hasDeadChild: false,
  checksChildren: true,
};
const POLL_MS = 500;
const POLLS_PER_PROBE = 20;

interface Ballot {
  readonly proposal: number;
  readonly address: string;
  readonly name: "request" | "reminder";
}

/** The input of a child that dies. */
const BAD_PART = -1;

export class RunningApprovals implements RunningWorkload {
  private readonly ledger: ApprovalLedger;
  private isAssisting = false;
  private spareVote = -1;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<null>) {
    this.ledger = new ApprovalLedger(world);
  }

  async setUp(): Promise<void> {
    await this.open();
    const options = { concurrency: 8, ...QUIET };
    const start = <Input>(
      name: string,
      copy: number,
      run: (job: QueueJob<Input>, session: Session) => unknown,
    ) =>
      startWorker(
        this.world,
        `${name}-worker-${copy}`,
        this.plan.user,
        (session) =>
          this.queueOf<Input>(session, name).process(
            (job) => run(job as QueueJob<Input>, session),
            options,
          ),
      );
    for (const copy of [1, 2]) {
      start<number>(APPROVALS, copy, (job, session) => this.approve(job, session));
    }
    start<Ballot>(BALLOTS, 1, (job, session) => this.vote(job, session));
    start<number>(PARTS, 1, ({ data }) => {
      if (data === BAD_PART) throw withoutStack(new PermanentError("refused"));
      return resultOf(data);
    });
  }

  async probe(): Promise<void> {
    const { world, ledger: { approvals, proposals } } = this;
    if (!this.isAssisting) world.judge.watch(this.assist());
    const first = proposals.length;
    const hasEnded = ({ proposal, isEnded }: Approval) =>
      isEnded && proposals.indexOf(proposal) >= first;
    for (let polls = 0; !approvals.some(hasEnded); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) await this.open().then(() => this.add({ ...PROBE }));
      await world.sleep(POLL_MS);
    }
  }

  pending(): string[] {
    return QUEUES.flatMap((name) => backlogOf(this.world.deployment, name));
  }

  audit(): void {
    this.isAssisting = false;
    this.ledger.audit();
  }

  add(proposal: Proposal): Promise<Call> {
    const index = this.ledger.proposals.push(proposal) - 1;
    return this.call("propose", APPROVALS, (queue) => queue.add(index));
  }

  private async approve(job: QueueJob<number>, session: Session): Promise<void> {
    const { ledger } = this;
    const approval = ledger.approvalOf(job.data, job.address);
    const { votes, patienceMs, remindMs } = approval.proposal;
    const send = (name: Ballot["name"]) =>
      job.send(BALLOTS, { proposal: job.data, address: job.address, name });
    // Until the cluster has all rules, a message outside a step may wait for the end of its job.
    const ask = (name: Ballot["name"]) =>
      ledger.hasAllRules ? send(name) : job.step(name, () => send(name));
    await ask("request");
    const first = await job.waitFor<number>("vote", { timeoutMs: patienceMs });
    const received = first === null ? [] : [first.value];
    if (first === null) {
      await job.step("remind", () => session.sleep(remindMs));
      await ask("reminder");
    }
    while (received.length < votes) {
      received.push(
        (await job.waitFor<number>(`vote ${received.length}`, { signals: ["vote"] }))!.value,
      );
    }
    approval.isReminded = first === null;
    ledger.noteVotes(approval, received);
    await this.assemble(job, session, approval);
    approval.isEnded = true;
  }

  private async assemble(job: QueueJob<number>, session: Session, { proposal, address }: Approval) {
    const { ledger } = this;
    const { children, hasDeadChild, checksChildren } = proposal;
    const inputs = Array.from(
      { length: children },
      (_, at) => hasDeadChild && at === children - 1 ? BAD_PART : at,
    );
    const queue = this.queueOf<number>(session, PARTS);
    const outcomes = await job.children("parts", inputs.map((input) => queue.child(input)));
    for (const [at, input] of inputs.entries()) {
      if (input === BAD_PART && !checksChildren) continue;
      const { state, result } = outcomes[at];
      const isRight = input === BAD_PART ? state === "dead" : result === resultOf(input);
      ledger.require(
        isRight,
        "A parent gets the outcome of every child",
        () => `child ${at} of ${address} is ${state}`,
      );
    }
    await job.step("ship", () => {
      ledger.require(!mustDie(proposal), "A parent cannot overlook a failed child", () => address);
      if (children > 2) ledger.count("large_results");
    });
  }

  /** A call with an unknown outcome is replaced by a new one, so the job may get a vote too many. */
  private async vote({ data, address }: QueueJob<Ballot>, session: Session): Promise<void> {
    const { ledger } = this;
    const approval = ledger.approvalOf(data.proposal, data.address);
    ledger.noteMessage(approval, data.name, address);
    const { votes, voteMs } = approval.proposal;
    const job = this.queueOf(session, APPROVALS).job(data.address);
    while (data.name === "request" && approval.accepted.size < votes && !approval.consumed) {
      await session.sleep(voteMs);
      const call = approval.calls++;
      const isStored = await job.signal("vote", call).catch((thrown) => {
        const { code, subcode } = toTrilogError(thrown);
        const isRefused = code === "job_finished" && subcode === "late_signal" &&
          !approval.consumed;
        ledger.require(
          !isRefused || !ledger.hasAllRules,
          "A late signal reaches the next wait",
          () => data.address,
        );
        if (code !== "no_such_job" && code !== "job_finished") {
          throw withoutStack(toTrilogError(thrown));
        }
        return subcode === "late_signal" ? false : null;
      });
      if (isStored === null) return;
      const isDropped = !isStored && ledger.hasAllRules && !approval.consumed;
      ledger.require(!isDropped, "Signals with one name queue up", () => data.address);
      if (isStored) approval.accepted.add(call);
      else await session.sleep(POLL_MS);
      if (isStored && approval.accepted.size > 1) ledger.count("further_votes");
    }
    if (data.name === "reminder") ledger.count("reminders");
  }

  /** It cancels the jobs that have rightly died. After a loss, it also replaces lost votes. */
  private async assist(): Promise<void> {
    const { world, ledger } = this;
    for (this.isAssisting = true; this.isAssisting; await world.sleep(POLL_MS)) {
      if (this.pending().length === 0) continue;
      const isExcused = world.judge.accepts(ledger.excuse);
      await this.call(
        "cancel_approval",
        PARTS,
        (queue) => queue.cancel({ state: "dead" }, NO_WARNINGS),
      );
      await this.call("cancel_approval", APPROVALS, async (queue) => {
        for (const { address, proposal, consumed } of ledger.approvals) {
          if (!consumed || !mustDie(proposal) || (await queue.get(address))?.state !== "dead") {
            continue;
          }
          await queue.cancel(address, NO_WARNINGS);
          ledger.count("overlooked_children");
        }
      });
      if (!isExcused) continue;
      for (const name of [APPROVALS, BALLOTS]) {
        await this.call("cancel_approval", name, async (queue) => {
          await queue.cancel({ state: "dead" }, NO_WARNINGS);
          const { jobs } = await queue.list({ state: "suspended" });
          for (const { address } of jobs) await queue.job(address).signal("vote", this.spareVote--);
        });
      }
    }
  }

  private call(kind: string, subject: string, perform: (queue: Queue<number>) => Promise<unknown>) {
    const { world } = this;
    const session = this.isAssisting ? world.operator : world.session(this.plan.user);
    return session.call({ kind, subject }, () => perform(this.queueOf(session, subject)));
  }

  /** Declares the queues afresh, because a loss may have undone their settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    for (const name of QUEUES) {
      await operator.retried(() => this.queueOf(operator, name).configure(OPTIONS), [
        "no_such_topic",
      ]);
    }
  }

  private queueOf<Input>({ client }: Session, name: string): Queue<Input> {
    return client.queue<Input>(name, { ...OPTIONS, history: false });
  }
}
