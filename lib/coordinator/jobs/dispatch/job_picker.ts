/**
 * The job picker fills one request with jobs from the queues of its share partitions. `rotation.ts`
 * decides which priority and which kind of job (new, retried or suspect) is delivered next. Among
 * the partitions that have such jobs, the one that was served longest ago comes first. In a group
 * with the setting `perKey`, the turns of the keys decide instead (`../keys/line.ts`).
 *
 * A suspect is the only job in its response, is never prefetched, and does not go to a worker that
 * holds another suspect. A job that crashes its worker therefore cannot use up the attempts of the
 * jobs around it.
 */

import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { PRIORITIES } from "../../../protocol/jobs/work.ts";
import { compareLines, type Line } from "../keys/line.ts";
import { classesOfQueues, QUEUE_COUNT, QUEUE_KINDS, queueNumber } from "../table/job_states.ts";
import { needsOwnResponse } from "./message_cache.ts";
import type { JobQueue, PartitionJobs } from "./partition_jobs.ts";
import type { Rotation } from "./rotation.ts";
import { fits, hasRoom, type JobRequest, type Round, sizeOfJob } from "./round.ts";
import { jobOf } from "./workers.ts";

const SUSPECT_QUEUES = classesOfQueues("suspect");
const FRESH_QUEUES = classesOfQueues("fresh");
const QUEUES_BY_PRIORITY = PRIORITIES.map((priority) =>
  QUEUE_KINDS.map((kind) => queueNumber(kind, priority))
);

export class JobPicker {
  /** For each queue number, the queues that may have jobs, with the next one to serve last. */
  private readonly candidates: JobQueue[][] = [];
  /** For each queue number, the message of the next job. */
  private readonly heads: (BatchRecord | null)[] = new Array(QUEUE_COUNT).fill(null);
  /**
   * The bit masks of the queue numbers whose next job can be delivered (`available`), and of those
   * whose next job is still being loaded (`loading`).
   */
  private available = 0;
  private loading = 0;
  private readonly isFair: boolean;

  /** With `withholdsFresh`, only children and jobs that were delivered before are picked. */
  constructor(
    partitions: readonly PartitionJobs[],
    private readonly round: Round,
    withholdsFresh = false,
  ) {
    this.isFair = partitions.some(({ lines }) => lines !== null);
    for (let number = 0; number < QUEUE_COUNT; number += 1) this.candidates.push([]);
    for (const partition of partitions) {
      const skipsFresh = withholdsFresh && !partition.listsOnlyChildren;
      for (let at = 0; at < partition.queues.length; at += 1) {
        const queue = partition.queues[at];
        if (skipsFresh && (FRESH_QUEUES >>> queue.number & 1) === 1) continue;
        const mayHaveJobs = !queue.due.isComplete || queue.due.peek(round) !== null;
        if (mayHaveJobs) this.candidates[queue.number].push(queue);
      }
    }
    this.candidates.forEach((queues, number) => {
      if (queues.length > 1) queues.reverse().sort((left, right) => right.servedAt - left.servedAt);
      if (this.isFair) this.findFairHead(number);
      else this.findHead(number);
    });
  }

  get hasSuspects(): boolean {
    return ((this.available | this.loading) & SUSPECT_QUEUES) !== 0;
  }

  /** Assigns jobs to a request. `servedAt` must be higher in each call. */
  fill(
    pending: JobRequest,
    maxJobs: number,
    { rotation, mayTakeSuspect, servedAt }: {
      readonly rotation: Rotation;
      readonly mayTakeSuspect: boolean;
      readonly servedAt: number;
    },
  ): void {
    const { jobs, request } = pending;
    const immediate = request.immediate ?? Infinity;
    while (hasRoom(pending, maxJobs)) {
      let queues = (this.available | this.loading) & (mayTakeSuspect ? ~0 : ~SUSPECT_QUEUES);
      if (this.isFair && (queues & ~FRESH_QUEUES) !== 0) queues = this.withFewestRunning(queues);
      if (queues === 0) return;
      const number = rotation.next(queues);
      const record = this.heads[number];
      const isSuspect = (SUSPECT_QUEUES >>> number & 1) === 1;
      // The queue keeps its turn for the next request.
      if (record === null) return;
      const queue = this.candidates[number].at(-1)!;
      if (pending.postpones?.(queue.owner.sharePartition, record, this.round)) {
        queue.due.shift();
        if (this.isFair) this.findFairHead(number);
        else this.findHead(number);
        continue;
      }
      const isAlone = isSuspect || needsOwnResponse(record);
      if (isAlone && jobs.length > 0) return;
      const stepBytes = queue.owner.recordOf(record.offset)?.bytes ?? 0;
      if (!fits(pending, record, stepBytes)) return;
      rotation.advance(queues, number);
      const job = jobOf(queue.owner.sharePartition, record, isSuspect);
      const kind = jobs.length < immediate ? "lease" : "prefetch";
      this.round.changes.add(job.sharePartition, kind, job.offset, job.offset + 1);
      pending.bytes += sizeOfJob(record) + stepBytes;
      jobs.push(job);
      queue.servedAt = servedAt;
      queue.due.start();
      if (isSuspect) return;
      // The key of the job may have reached its limit in the other queues too.
      if (this.isFair) this.candidates.forEach((_, other) => this.findFairHead(other));
      else this.findHead(number);
      if (isAlone) return;
    }
  }

  /**
   * Within each priority, keeps only the queues whose next keys have the fewest running jobs. A key
   * with slow retries would otherwise get every second delivery, and so come to occupy every
   * worker. Jobs without a key are exempt, because they include the children of all keys.
   */
  private withFewestRunning(queues: number): number {
    const keyOf = (number: number) => nextLineOf(this.candidates[number].at(-1)!)!.key;
    let kept = 0;
    for (const ofPriority of QUEUES_BY_PRIORITY) {
      const numbers = ofPriority.filter((number) => (queues >>> number & 1) === 1);
      const fewest = Math.min(...numbers.map((number) => keyOf(number).running));
      for (const number of numbers) {
        const { name, running } = keyOf(number);
        const mayBeChild = name === null && (FRESH_QUEUES >>> number & 1) === 0;
        if (running === fewest || mayBeChild) kept |= 1 << number;
      }
    }
    return kept;
  }

  private findHead(number: number): void {
    const queues = this.candidates[number];
    for (; queues.length > 0; queues.pop()) {
      const queue = queues[queues.length - 1];
      const head = queue.owner.peek(queue, this.round);
      if (head === "loading") this.loading |= 1 << number;
      if (head === "loading" || head === null) continue;
      this.heads[number] = head;
      this.available |= 1 << number;
      return;
    }
    this.heads[number] = null;
    this.available &= ~(1 << number);
  }

  /**
   * Like {@link findHead}, but prefers the partition whose key is next in turn, and waits for its
   * job to be loaded.
   */
  private findFairHead(number: number): void {
    const queues = this.candidates[number];
    this.heads[number] = null;
    this.available &= ~(1 << number);
    this.loading &= ~(1 << number);
    for (let line = bringNextLineLast(queues); line !== null; line = bringNextLineLast(queues)) {
      const queue = queues[queues.length - 1];
      const head = queue.owner.peek(queue, this.round);
      // The jobs of the line may have expired.
      if (nextLineOf(queue) !== line) continue;
      if (head === null) queues.pop();
      else if (head === "loading") return void (this.loading |= 1 << number);
      else {
        this.heads[number] = head;
        return void (this.available |= 1 << number);
      }
    }
  }
}

function nextLineOf({ owner, number }: JobQueue): Line | null {
  return owner.lines!.queues[number].nextLine;
}

/** Returns the line whose turn it is among some queues, and moves its queue to the end. */
function bringNextLineLast(queues: JobQueue[]): Line | null {
  let next: Line | null = null;
  let nextAt = 0;
  for (let at = 0; at < queues.length; at += 1) {
    const line = nextLineOf(queues[at]);
    if (line === null || (next !== null && compareLines(next, line) <= 0)) continue;
    next = line;
    nextAt = at;
  }
  if (next !== null && nextAt < queues.length - 1) queues.push(...queues.splice(nextAt, 1));
  return next;
}
