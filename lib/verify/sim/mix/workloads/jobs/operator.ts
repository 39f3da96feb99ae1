/** This module manages the group of the workload `jobs`, through the library and HTTP. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { JUMP_FOLLOWED_AFTER_MS } from "../../../../../consensus/multiraft/time/cluster_time.ts";
import type { JobGroup } from "../../../../../client/jobs/job_group.ts";
import type { JobGroupOptions, JobPage } from "../../../../../client/jobs/job_types.ts";
import { describeWork, resetWorkTo } from "../../../../../client/jobs/work_groups.ts";
import type { Call } from "../../history.ts";
import { keyOptionsOf } from "../../keys/settings.ts";
import type { Session } from "../../session.ts";
import type { JobLedger, Selection } from "./ledger.ts";
import { type Change, HOUR_MS, type Via } from "./settings.ts";

export class JobOperator {
  constructor(private readonly ledger: JobLedger) {}

  private get session(): Session {
    return this.ledger.world.operator;
  }

  private get group(): JobGroup {
    return this.session.client.jobs(this.ledger.settings.group);
  }

  /** Creates the group if it is missing, and undoes the settings that would hold back its jobs. */
  async open(): Promise<void> {
    const { world, settings: { group, topic, declared, keySettings } } = this.ledger;
    const keys = keyOptionsOf(keySettings);
    // A worker may have created a lost queue again with a history, which needs results.
    const history = group === topic && declared.keepResultsMs === 0 && { history: false };
    const settings = { ...declared, concurrency: null, rate: null, ...keys, ...history };
    const isOpen = async () =>
      (await this.configure(settings)).outcome === "done" &&
      (await this.setPaused(false, "library")).outcome === "done";
    while (!await isOpen()) await world.sleep(200);
  }

  configure(change: Omit<Change, "history"> & Pick<JobGroupOptions, "history">): Promise<Call> {
    const topics = [this.ledger.settings.topic];
    return this.change(
      "configure_group",
      change,
      () => this.group.configure({ ...change, topics }),
    );
  }

  /** A group that resumes gets its earlier limit back, which the judge takes for no limit. */
  setPaused(isPaused: boolean, via: Via): Promise<Call> {
    const verb = isPaused ? "pause" : "resume";
    const route = `POST /groups/${this.ledger.settings.group}/${verb}`;
    const send = () => via === "http" ? this.session.http(route, {}) : this.group[verb]();
    return this.change(`${verb}_group`, { concurrency: isPaused ? 0 : null }, send);
  }

  /** Retries or cancels jobs, and resolves with a call whose value is their number. */
  act(verb: "retry" | "cancel", selection: Selection, via: Via, session = this.session) {
    const { commands, settings: { group, topic } } = this.ledger;
    const { freeId = verb === "cancel" ? false : undefined, ...named } = selection;
    const target = Object.keys(named).length > 0 ? named : { topic };
    const needs = [["consume", topic]] as const;
    const description = { kind: `${verb}_job`, subject: group, via, needs, details: { ...target } };
    return session.call<number>(description, async (call) => {
      const warnings: string[] = [];
      commands.push({ call: call as Call<number>, selection, warnings });
      if (via === "http") {
        const route = `POST /groups/${group}/jobs/${verb}`;
        const response = await session.http<{ count: number; warnings?: string[] }>(route, {
          ...target,
          free_id: freeId,
        });
        warnings.push(...response.warnings ?? []);
        return response.count;
      }
      const jobs = named.address ?? (named.id === undefined ? target : { id: named.id });
      const onWarning = (line: string) => void warnings.push(line);
      const options = { ...freeId !== undefined && { freeId }, ...named.key && { onWarning } };
      return await session.client.jobs(group)[verb](jobs, options);
    });
  }

  reset(kind: "earliest" | "latest"): Promise<Call> {
    const { session, ledger: { settings: { group, topic } } } = this;
    return session.call({ kind: "reset_group", subject: group, details: { kind } }, async () => {
      const described = await describeWork(session.client, group);
      if (described !== null) await resetWorkTo(session.client, described, topic, { kind }, null);
    });
  }

  delete(): Promise<Call> {
    const description = { kind: "delete_group", subject: this.ledger.settings.group };
    return this.session.call(description, () => this.group.delete());
  }

  /**
   * Starts the jobs that were added with a long delay. After an outage it also cancels those with an
   * expiry, which a server that distrusts its clock neither runs nor discards for an hour.
   */
  async assist(): Promise<void> {
    const { ledger } = this;
    const { history, nowMs } = ledger.world;
    let after: string | null = null;
    do {
      const page: JobPage | null = await this.group.list({ after, limit: 1_000 }).catch(
        ignoreBecause("faults make requests fail", null),
      );
      await Promise.all((page?.jobs ?? []).map(({ value, address, state }) => {
        const job = ledger.jobOf(value, address);
        if (job === null || job.plan === null || state === "dead") return null;
        const sinceMs = job.message.call.startMs - JUMP_FOLLOWED_AFTER_MS;
        const isHeld = job.plan.expiresInMs !== undefined &&
          history.periodsBetween(["sleep"], sinceMs, nowMs).length > 0;
        if (ledger.world.judge.accepts(isHeld && "postponed_expiry")) {
          return this.act("cancel", { address }, "library");
        }
        const isLong = state === "delayed" && job.plan.delayMs === HOUR_MS;
        return isLong ? this.act("retry", { address }, "library") : null;
      }));
      after = page?.next ?? null;
    } while (after !== null);
  }

  private change(kind: string, change: object, send: () => Promise<unknown>): Promise<Call> {
    const { changes, settings: { group } } = this.ledger;
    return this.session.call({ kind, subject: group, details: { ...change } }, (call) => {
      changes.push(call);
      return send();
    });
  }
}
