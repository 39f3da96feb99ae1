/** This module reads the counts, lists and results of the workload `jobs` through each front end. */

import { toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import { readContacts, readStatus } from "../../../../../monitor/explain/collect_evidence.ts";
import { allJobReports } from "../../../../../monitor/explain/reports/job_reports.ts";
import { JobFailedError } from "../../../../../client/jobs/job_handle.ts";
import type { JobStatusState } from "../../../../../client/jobs/job_status_types.ts";
import type { JobState } from "../../../../../client/jobs/job_types.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { Job, JobLedger } from "./ledger.ts";
import type { Via } from "./settings.ts";

export const COUNT_NAMES = [
  ...["ready", "delayed", "blocked", "running", "dead", "unscanned", "completed", "lost"] as const,
];
export type Counts = Readonly<Record<typeof COUNT_NAMES[number], number>>;
export const VIEWS = ["library", "http", "metrics", "explain"] as const;
export type View = typeof VIEWS[number];

/** The other settings also follow pauses, the settings for keys or the feature level. */
const CHECKED_SETTINGS = ["retries", "leaseMs", "timeoutMs", "deadLetters", "rate"] as const;

/** What a client was told about a job during a call. */
export interface Sighting {
  readonly job: Job;
  readonly state: JobStatusState;
  readonly attempts: number | null;
  readonly value?: unknown;
  readonly fromMs: number;
  readonly toMs: number;
}

interface ListedJob {
  readonly address: string;
  readonly state: JobState;
  readonly attempts: number;
  readonly value?: Uint8Array | null;
  readonly message?: string | null;
}

interface Page {
  readonly jobs: readonly ListedJob[];
  readonly next: string | null;
}

export class JobViews {
  readonly sightings: Sighting[] = [];

  constructor(private readonly ledger: JobLedger) {}

  /** Reads the counts, and checks that none exceeds the number of messages that were sent. */
  async count(view: View): Promise<Call<Counts>> {
    const { world, settings: { topic } } = this.ledger;
    const call = await this.read(world.operator, "count_jobs", () => this.countsIn(view));
    const sent = world.messages.sentTo(topic).length;
    // Retries may store a message twice, and transactions add markers and aborted messages.
    const isShared = world.plan.topics.some(({ name, isShared }) => name === topic && isShared);
    const most = isShared ? 10 * sent + 1_000 : 2 * sent;
    for (const name of call.value === undefined ? [] : COUNT_NAMES) {
      const count = call.value![name];
      world.judge.require(
        count >= 0 && count <= most,
        "No count exceeds the number of jobs that were sent",
        () => `the view ${view} has ${count} ${name} jobs, and ${sent} were sent`,
      );
    }
    return call;
  }

  /** Checks that the settings are those of the last changes, however often workers have started. */
  checkSettings(): Promise<Call> {
    const { ledger, ledger: { world, settings: { group } } } = this;
    return this.read(world.operator, "describe_group", async () => {
      const fromMs = world.nowMs;
      const { settings } = await world.operator.client.jobs(group).describe();
      for (const name of CHECKED_SETTINGS) {
        const text = JSON.stringify(settings[name]);
        const allowed = ledger.valuesOf(name, fromMs).map((value) => JSON.stringify(value));
        world.judge.require(
          allowed.includes(text) || world.judge.accepts(ledger.groupLosses().at(0)?.excuse),
          "An operator's setting lasts until the code changes that setting",
          () => `${group} has the setting ${name} ${text}, and not ${allowed.join(" or ")}`,
        );
      }
    });
  }

  /** Lists all jobs, and resolves with a call whose value is their states. */
  list(session: Session, via: Via, limit: number): Promise<Call<JobState[]>> {
    const { world, settings: { group } } = this.ledger;
    return this.read(session, "list_jobs", async () => {
      const states: JobState[] = [];
      let after: string | null = null;
      do {
        const fromMs = world.nowMs;
        const query: string = after === null ? "" : `&after=${encodeURIComponent(after)}`;
        const page: Page = via === "http"
          ? await session.http<Page>(`GET /groups/${group}/jobs?limit=${limit}${query}`)
          : await session.client.jobs(group).list({ limit, after });
        for (const { address, state, attempts, value, message } of page.jobs) {
          states.push(state);
          const job = this.ledger.jobOf(value ?? message ?? null, address);
          if (job) this.sightings.push({ job, state, attempts, fromMs, toMs: world.nowMs });
        }
        after = page.next;
      } while (after !== null);
      return states;
    });
  }

  /** Reads the status of a job, or waits for its result if `timeoutMs` is not 0. */
  lookUp(session: Session, job: Job, via: Via, timeoutMs: number): Promise<Call> {
    const { world } = this.ledger;
    return this.read(session, "await_job", async () => {
      const fromMs = world.nowMs;
      const answer = await this.statusOf(session, job, via, timeoutMs);
      this.sightings.push({ job, ...answer, fromMs, toMs: world.nowMs });
    });
  }

  private async statusOf(
    session: Session,
    { address }: Job,
    via: Via,
    timeoutMs: number,
  ): Promise<Pick<Sighting, "state" | "attempts" | "value">> {
    const { group } = this.ledger.settings;
    type Status = { state: JobStatusState; attempts: number; result: unknown };
    const answerOf = ({ state, attempts, result }: Status) => ({ state, attempts, value: result });
    if (via === "http") {
      const query = `address=${encodeURIComponent(address)}&wait_seconds=${timeoutMs / 1_000}`;
      const response = await session.http<{ job: Status }>(`GET /groups/${group}/job?${query}`);
      return answerOf(response.job);
    }
    const handle = session.client.jobs(group).job(address);
    if (timeoutMs === 0) return answerOf(await handle.status());
    try {
      return { state: "done", attempts: null, value: await handle.result({ timeoutMs }) };
    } catch (thrown) {
      if (thrown instanceof JobFailedError) {
        return { state: thrown.state, attempts: thrown.attempts };
      }
      if (toTrilogError(thrown).code !== "forgotten") throw thrown;
      return { state: "forgotten", attempts: null };
    }
  }

  private async countsIn(view: View): Promise<Counts> {
    const { world: { operator }, settings: { group } } = this.ledger;
    const { client } = operator;
    if (view === "library") return await client.jobs(group).counts();
    if (view === "http") {
      return (await operator.http<{ counts: Counts }>(`GET /groups/${group}`)).counts;
    }
    if (view === "metrics") {
      const { status, text } = await operator.rawHttp("GET /metrics", "", {
        headers: operator.authorization,
      });
      if (status !== 200) throw new TrilogError("unavailable", `Cannot read metrics: ${text}`);
      return countsInMetrics(group, text);
    }
    const [status] = await readStatus(client.managers.request.bind(client.managers));
    const contacts = await readContacts(status, client.askServer.bind(client));
    const reports = allJobReports(contacts.values()).queues.filter((one) => one.group === group);
    return countsOf((name) => reports.reduce((sum, report) => sum + report[name], 0));
  }

  private read<Value>(session: Session, kind: string, read: () => Promise<Value>) {
    const { world, settings: { group } } = this.ledger;
    world.operations.add("reads");
    return session.call({ kind, isRead: true, subject: group }, read);
  }
}

function countsOf(count: (name: keyof Counts) => number): Counts {
  return Object.fromEntries(COUNT_NAMES.map((name) => [name, count(name)])) as Counts;
}

function countsInMetrics(group: string, text: string): Counts {
  const samples = text.split("\n").filter((line) => line.includes(`group="${group}"`));
  return countsOf((name) => {
    const pattern = new RegExp(`^trilog_jobs(\\{.*state="${name}"|_${name}_total)`);
    return samples.filter((line) => pattern.test(line))
      .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
  });
}
