/** This module declares the workload `store`, in which programs write, read and watch a few keys. */

import { toTrilogError } from "../../../../../base/errors.ts";
import type { Prng } from "../../../../../base/prng.ts";
import { formatDuration } from "../../../../../base/text/units.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { changeOf, httpAccess, libraryAccess, type StoreAccess } from "./access.ts";
import { lossOfKeys, mayFailAnyCall } from "./errors.ts";
import { StoreJudge } from "./judge.ts";
import type { Change, Operation, Page, Watch } from "./records.ts";
import { finalRead } from "../../final_reads.ts";

const PREFIX = "app/";
/** One key is a prefix of another, because lists and watches select keys by prefix. */
const KEYS = ["app/a", "app/ab", "app/b", "app/c"];
const PROBE_KEY = "app/a-probe";
const MAX_SHORT_TTL_MS = 3_000;
const RETRY_DELAY_MS = 200;

type Via = "library" | "http";

interface Settings {
  readonly frontEnds: readonly Via[];
  readonly keys: number;
  readonly watchers: readonly { readonly via: Via; readonly prefix: string }[];
}

interface Request {
  /** The number of the process that makes it. */
  readonly client: number;
  readonly via: Via;
  readonly key: string;
  /** A write requires that the key is absent, or has the revision that a client last saw. */
  readonly condition?: "absent" | "unchanged";
  readonly ttlMs?: number;
  readonly limit?: number;
  readonly bytes?: number;
}

function accessOf(session: Session, via: Via): StoreAccess {
  return via === "http" ? httpAccess(session) : libraryAccess(session);
}

class Store implements RunningWorkload {
  private readonly operations: Operation[] = [];
  private readonly seenRevisions = new Map<string, number>();
  /** The watches of each program. Those of the first one, the recorder, are the judge's reference. */
  private readonly watches: Watch[][] = [];
  private probedRevision = 0;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {}

  async setUp(): Promise<void> {
    const { world, plan: { user, settings: { watchers } } } = this;
    for (const { via, prefix } of [{ via: null, prefix: PREFIX }, ...watchers]) {
      const watches: Watch[] = [];
      const name = `watcher${this.watches.push(watches)}`;
      const launch = (session: Session) =>
        world.judge.watch(this.follow(session, via, prefix, watches));
      const login = via === null ? world.users.administrator : user;
      world.startProgram({ name, user: login, role: "consumer", launch });
    }
    while (this.watches[0].length === 0) await world.sleep(50);
  }

  async probe(): Promise<void> {
    for (const via of this.plan.settings.frontEnds) {
      const request = { client: 0, via, key: PROBE_KEY };
      await this.world.untilDone(() => this.perform("set", request), RETRY_DELAY_MS);
    }
    this.probedRevision = this.seenRevisions.get(PROBE_KEY)!;
  }

  pending(): string[] {
    return this.watches.filter((watches) => (watches.at(-1)?.revision ?? 0) < this.probedRevision)
      .map((watches) => `watcher${this.watches.indexOf(watches) + 1} has not seen the last write`);
  }

  async audit(): Promise<void> {
    const { world, watches: [recordings, ...others] } = this;
    const { operator } = world;
    const isDue = ({ expiresAtMs }: { readonly expiresAtMs: number | null }) =>
      (expiresAtMs ?? Infinity) < operator.clock.wallMs();
    // Keys whose time has passed must expire.
    while ((await operator.retried(() => operator.client.kv.list(PREFIX))).entries.some(isDue)) {
      await world.sleep(RETRY_DELAY_MS);
    }
    const request = { client: 0, via: "library", key: PREFIX, limit: 100 } as const;
    await finalRead(world, () => this.perform("list", request));
    // Each write ends the recorder's long poll, and the next poll covers all earlier calls.
    for (const { nowMs } = world; recordings.at(-1)!.completeMs <= nowMs;) await this.probe();
    new StoreJudge(world, this.operations).audit(recordings, others.flat());
  }

  async perform(kind: Operation["kind"], request: Request): Promise<Call> {
    const { world, operations, seenRevisions, plan: { user } } = this;
    const { via, key, condition, ttlMs, limit = 1, bytes = 0 } = request;
    const session = world.session(user, `store${request.client + 1}`);
    const access = accessOf(session, via);
    const ifRevision = condition === "absent" ? 0 : condition && (seenRevisions.get(key) ?? 0);
    const options = {
      ...ttlMs !== undefined && { ttlMs },
      ...ifRevision !== undefined && { ifRevision },
    };
    const value = `v${operations.length + 1}`.padEnd(bytes, ".");
    const isRead = kind === "get" || kind === "list";
    const needs = [[isRead ? "consume" : "produce", `kv:${key}`]] as const;
    const call = await session.call<object | null>(
      { kind: `${kind}_key`, isRead: kind === "get" || kind === "list", subject: key, via, needs },
      (call) => {
        operations.push({ kind, key, value, limit, ...options, call } as Operation);
        if (kind === "get") return access.get(key);
        if (kind === "list") return access.list(key, limit);
        if (kind === "set") return access.set(key, value, options);
        if (kind === "delete") return access.delete(key, options);
        return access.renew(key, { ...options, ttlMs: ttlMs! });
      },
    );
    const { error, value: result } = call;
    if (kind !== "list" && result && "revision" in result) {
      seenRevisions.set(key, Number(result.revision));
    }
    if (error === undefined) world.operations.add(isRead ? "reads" : "acknowledged");
    world.judge.require(
      !error || mayFailAnyCall(error, session.user, world) ||
        ["revision_differs", "no_such_key"].includes(error.code),
      "A call fails only for a documented reason",
      () => `${kind} ${key} failed with ${error!.code}: ${error!.message}`,
    );
    return call;
  }

  /** Keeps a copy of some keys up to date. A new process resumes after the last change. */
  private async follow(session: Session, via: Via | null, prefix: string, watches: Watch[]) {
    const { world } = this;
    const access = accessOf(session, via ?? "library");
    for (let isForgotten = watches.length === 0;; await session.sleep(RETRY_DELAY_MS)) {
      if (isForgotten) {
        const list: Call<Page> = await session
          .call(
            { kind: "list_key", isRead: true, subject: prefix },
            () => access.list(prefix, 100),
          );
        if (list.value === undefined) continue;
        watches.push({ prefix, list, changes: [], revision: list.value.revision, completeMs: 0 });
        isForgotten = false;
      }
      const watch = watches.at(-1)!;
      try {
        const changes = via === null
          ? this.record(session, watch)
          : access.watch(prefix, watch.revision);
        for await (const change of changes) {
          watch.changes.push({ ...change, seenMs: world.nowMs });
          watch.revision = change.revision;
        }
      } catch (thrown) {
        const error = toTrilogError(thrown);
        isForgotten = error.code === "changes_forgotten";
        if (!isForgotten && !mayFailAnyCall(error, session.user, world)) throw thrown;
        world.judge.require(
          !isForgotten ||
            world.judge.accepts(lossOfKeys(world.history, [watch.list.startMs, Infinity])?.excuse),
          "A watch continues unless the store has lost its changes",
          () => error.message,
        );
      }
    }
  }

  /** Polls as `watch` does, and also notes how far the changes are complete. */
  private async *record({ client }: Session, watch: Watch): AsyncGenerator<Change> {
    for (;;) {
      const startMs = this.world.nowMs;
      const { changes, revision } = await client.kv
        .changes(watch.prefix, { after: watch.revision, waitMs: 5_000 });
      yield* changes.map(changeOf);
      watch.revision = revision;
      watch.completeMs = startMs;
    }
  }
}

const action = actionsOf<Settings, Store>();

function operation(
  kind: Operation["kind"],
  verb: string,
  weight: number,
  draw: (random: Prng) => Partial<Request> = () => ({}),
) {
  return action({
    role: "client",
    summary: `a program ${verb} a key or a prefix of the store`,
    weight,
    draw: (random, _, { frontEnds, keys }): Request => ({
      client: random.below(3),
      via: random.pick(frontEnds),
      key: KEYS[random.below(keys)],
      ...draw(random),
    }),
    describe: ({ via, key, condition, ttlMs }) =>
      `a program ${verb} ${key}${condition ? ` if it is ${condition}` : ""}` +
      `${ttlMs ? ` for ${formatDuration(ttlMs)}` : ""}${via === "http" ? ", over HTTP" : ""}`,
    run: (request, running) => running.perform(kind, request),
  });
}

function drawCondition(random: Prng): Partial<Request> {
  return random.chance(0.6) ? {} : { condition: random.chance(0.3) ? "absent" : "unchanged" };
}

function drawTtl(random: Prng): Partial<Request> {
  return { ttlMs: random.pick([250, 1_000, MAX_SHORT_TTL_MS, 600_000]) };
}

export const store: Workload<Settings, Store> = {
  name: "store",
  summary: "programs write, read and watch keys of the store",
  weight: 0.7,
  programs: ["consumer"],
  requests: ["store.commands", "store.queries", "store.watch"],
  plan(random, draft) {
    const frontEnds = draft.frontEndsAmong<Via>(["library", "http"]);
    const drawWatcher = () => ({
      via: random.pick(frontEnds),
      prefix: random.pick([PREFIX, KEYS[0]]),
    });
    const watchers = Array.from({ length: random.between(0, 2) }, drawWatcher);
    return { frontEnds, keys: random.between(1, KEYS.length), watchers };
  },
  describe: ({ keys, watchers }) =>
    `programs use up to ${keys} keys, which ${watchers.length + 1} of them watch`,
  traits: ({ watchers }) => watchers.some(({ via }) => via === "http") ? ["http_watch"] : [],
  start: (world, plan) => new Store(world, plan),
  actions: {
    set_key: operation("set", "sets", 5, (random) => ({
      bytes: random.pick([0, 0, 0, 600]),
      ...drawCondition(random),
      ...random.chance(0.3) && drawTtl(random),
    })),
    renew_key: operation("renew", "renews", 1, (random) => ({
      ...drawCondition(random),
      ...drawTtl(random),
    })),
    delete_key: operation("delete", "deletes", 1.5, drawCondition),
    get_key: operation("get", "reads", 3),
    list_keys: operation("list", "lists", 1, (random) => ({
      key: random.pick([PREFIX, KEYS[0]]),
      limit: random.pick([1, 2, 100]),
    })),
  },
};
