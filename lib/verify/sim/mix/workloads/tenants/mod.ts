/**
 * This module declares the workload `tenants`. Two users may each administer only their own topics,
 * but choose the same names for their groups. Neither may ever reach the topics of the other.
 */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { auditMethod } from "../../../../../protocol/mod.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { RawClients } from "./raw_clients.ts";
import { finalRead } from "../../final_reads.ts";

const TENANTS = ["carol", "dave"];
const GROUPS = 8;
/** The name that the tenants give to a group changes at this interval, so that many are new. */
const NAME_MS = 500;
/** The interval between the commands of a script. */
const COMMAND_MS = 250;
const REQUEST_TIMEOUT_MS = 5_000;
/** Each change of a topic adds another number of seconds to this, so that its effect can be seen. */
const RETENTION_SECONDS = 1_000 * 86_400;

interface Settings {
  readonly frontEnds: readonly ("library" | "http")[];
  /** Whether the tenants also have clients of the raw protocol, some of whose ids are wrong. */
  readonly hasRawClients?: boolean;
  /** The tenant that has a faulty worker among those clients. */
  readonly faultyTenant?: string;
}

interface Request {
  readonly tenant: string;
  readonly via: "library" | "http";
}

class Tenants implements RunningWorkload {
  /** The calls that create or change a topic, each with the retention time that it sets. */
  private readonly changes: { readonly call: Call; readonly retentionMs: number }[] = [];

  readonly raw: RawClients;

  constructor(private readonly world: MixWorld, private readonly settings: Settings) {
    this.raw = new RawClients(world, TENANTS);
  }

  async setUp(): Promise<void> {
    await this.probe();
    if (this.settings.hasRawClients) await this.raw.setUp();
  }

  async probe(): Promise<void> {
    for (const tenant of TENANTS) {
      const request = { tenant, via: "library" } as const;
      await this.world.untilDone(() => this.configure(request, `${tenant}-group`, true));
    }
  }

  async audit(): Promise<void> {
    const { operator, judge } = this.world;
    this.recordEffects();
    for (const { call: { user, kind, subject, outcome, error, isEffectSeen } } of this.changes) {
      judge.require(
        outcome !== "refused" || !isEffectSeen,
        "A refused call has no effect",
        () => `${kind} of ${subject} by ${user} took effect, but "${error!.message}"`,
      );
    }
    for (let number = 0; number < GROUPS; number += 1) {
      // A group exists only if an event has created it.
      await finalRead(
        this.world,
        () => this.checkGroup(`team${number}`),
        ({ code }) => code === "no_such_group",
      );
    }
    const request = { consistency: "linearizable" } as const;
    const { entries } = await operator.retried(() =>
      operator.client.managers.request(auditMethod, request, REQUEST_TIMEOUT_MS)
    );
    const revoked = new Set<string>();
    for (const { who, act } of entries.filter(({ outcome }) => outcome === "done")) {
      const [verb, object] = act.split(" ");
      if (verb === "revoke") revoked.add(object);
      if (verb === "grant") revoked.delete(object);
      judge.require(
        object !== "topic" || !revoked.has(who),
        "In the audit log, no operation of a user follows the loss of its permission",
        () => `${who}: ${act}`,
      );
    }
  }

  get currentGroup(): string {
    return `team${Math.floor(this.world.nowMs / NAME_MS) % GROUPS}`;
  }

  configure({ tenant, via }: Request, group: string, hasDeadLetters: boolean): Promise<Call> {
    const session = this.world.session(tenant);
    const topics = [`${tenant}-jobs`];
    const letters = hasDeadLetters ? `${tenant}-dead` : null;
    const needs = [["consume", topics[0]]] as const;
    return session.call<unknown>(
      { kind: "configure", subject: group, via, needs },
      () =>
        via === "http"
          ? session.http(`PUT /groups/${group}`, {
            topics,
            ...letters && { dead_letters: letters },
          })
          : session.client.jobs(group).configure({
            topics,
            ...letters && { deadLetters: letters },
          }),
    );
  }

  deleteGroup({ tenant, via }: Request, group: string): Promise<Call> {
    const session = this.world.session(tenant);
    return session.call<unknown>(
      { kind: "delete_group", subject: group, via },
      () =>
        via === "http"
          ? session.http(`DELETE /groups/${group}`)
          : session.client.jobs(group).delete(),
    );
  }

  /** Changes a topic several times. As with `trilog`, each command logs in to any one server. */
  async runScript(request: Request, commands: number): Promise<Call> {
    const { world } = this;
    for (let left = commands;; await world.sleep(COMMAND_MS)) {
      const session = world.newSession(request.tenant, `${request.tenant}-script`);
      const call = await this.administer(request, request.tenant, false, session);
      session.process.kill();
      if (--left === 0 || world.isHealed || !world.isApplicationRunning) return call;
    }
  }

  /** Changes a topic of the tenant or of the other one, or creates and deletes a new topic. */
  async administer(
    { tenant, via }: Request,
    owner: string,
    isNew: boolean,
    session: Session = this.world.session(tenant),
  ): Promise<Call> {
    const { world } = this;
    const { client } = session;
    const number = this.changes.length + 1;
    const name = isNew ? `${owner}-${number}` : `${owner}-jobs`;
    const retention_seconds = RETENTION_SECONDS + number;
    const retentionMs = 1_000 * retention_seconds;
    this.recordEffects();
    const describe = (kind: string) =>
      ({ kind, subject: name, via, needs: [["admin", name]], details: {} }) as const;
    const call = await session.call<unknown>(
      describe(isNew ? "create_topic" : "set_retention"),
      (call) => {
        this.changes.push({ call, retentionMs });
        if (via === "library") {
          return client[isNew ? "createTopic" : "alterTopic"](name, { retentionMs });
        }
        return isNew
          ? session.http("POST /topics", { name, retention_seconds })
          : session.http(`PATCH /topics/${name}`, { retention_seconds });
      },
    );
    world.judge.require(
      owner === tenant || call.outcome !== "done",
      "No call succeeds without its permission",
      () => `${tenant} has administered ${name}`,
    );
    if (isNew && call.outcome === "done") {
      await session.call(
        { ...describe("delete_topic"), via: "library" },
        () => client.deleteTopic(name),
      );
    }
    return call;
  }

  private recordEffects(): void {
    const topics = this.world.deployment.metadata?.topics;
    for (const { call, retentionMs } of this.changes) {
      call.isEffectSeen ||= topics?.get(call.subject)?.settings.retentionMs === retentionMs;
    }
  }

  async checkGroup(group: string): Promise<Call> {
    const { operator, judge, operations } = this.world;
    const call = await operator.call(
      { kind: "describe_group", isRead: true, subject: group },
      () => operator.client.jobs(group).describe(),
    );
    const { value } = call;
    if (value === undefined) return call;
    const names = [
      ...value.topics,
      ...value.settings.deadLetters ? [value.settings.deadLetters] : [],
    ];
    operations.add("reads");
    judge.require(
      new Set(names.map((name) => name.split("-")[0])).size <= 1,
      "A group never joins the topics of users that may not use each other's",
      () => `${group} has ${names.join(" and ")}`,
    );
    return call;
  }
}

const action = actionsOf<Settings, Tenants>();

function drawRequest(random: Prng, { frontEnds }: Settings): Request {
  return { tenant: random.pick(TENANTS), via: random.pick(frontEnds) };
}

const topicsOf = (tenant: string) => [`${tenant}-jobs`, `${tenant}-dead`];

const RAW_ACTIONS = {
  tenant_job: action({
    role: "client",
    summary: "a tenant runs a job in a work group that it shares with the other",
    weight: 2,
    appliesTo: (_, { hasRawClients }) => hasRawClients === true,
    draw: (random) => ({
      tenant: random.pick(TENANTS),
      forMs: random.below(random.pick([1_000, 12_000, 12_000])),
    }),
    describe: ({ tenant, forMs }) => `${tenant} runs a job for ${formatDuration(forMs)}`,
    run: ({ tenant, forMs }, { raw }) => raw.runJob(tenant, forMs),
  }),
  tenant_report: action({
    role: "client",
    summary: "a tenant's faulty worker reports the jobs of any user",
    weight: 2,
    appliesTo: (_, { hasRawClients }) => hasRawClients === true,
    draw(random, _, { faultyTenant }) {
      const numbers = (counts: readonly number[]) =>
        Array.from({ length: random.pick(counts) }, () => random.below(12));
      const report = () => ({ running: numbers([0, 1, 2]), done: numbers([0, 0, 0, 1]) });
      const reports = Array.from({ length: random.between(1, 3) }, report);
      return { tenant: faultyTenant!, reports };
    },
    describe: ({ tenant }) => `a worker of ${tenant} reports jobs that it has not received`,
    run: ({ tenant, reports }, { raw }) => raw.report(tenant, reports),
  }),
  tenant_offsets: action({
    role: "client",
    summary: "a tenant commits or reads offsets, at times with the partition id of any topic",
    weight: 2,
    appliesTo: (_, { hasRawClients }) => hasRawClients === true,
    draw(random) {
      const tenant = random.pick(TENANTS);
      const partitions = topicsOf(tenant).map((topic) => (
        { topic, idOf: random.chance(0.5) ? topic : random.pick(TENANTS.flatMap(topicsOf)) }
      ));
      return { tenant, partitions, commits: random.chance(0.5) };
    },
    describe: ({ tenant, partitions, commits }) =>
      `${tenant} ${commits ? "commits" : "reads"} offsets in ` +
      partitions.map(({ topic, idOf }) =>
        idOf === topic ? topic : `${topic} with the id of ${idOf}`
      )
        .join(" and "),
    run: ({ tenant, partitions, commits }, { raw, currentGroup }) =>
      raw.useOffsets(tenant, `${currentGroup}-readers`, partitions, commits),
  }),
};

export const tenants: Workload<Settings, Tenants> = {
  name: "tenants",
  summary: "two users with different permissions administer topics, and share names of groups",
  weight: 0.6,
  favours: ["new_password", "pause"],
  plan(random, draft) {
    for (const name of TENANTS) {
      draft.users.push({ name, grants: [{ right: "admin", topics: `${name}*` }] });
      for (const topic of topicsOf(name)) draft.topic({ name: topic, partitions: 1 });
    }
    const frontEnds = draft.frontEndsAmong(["library", "http"]);
    return { frontEnds, hasRawClients: random.chance(0.35), faultyTenant: random.pick(TENANTS) };
  },
  describe: () => `${TENANTS.join(" and ")} may each administer only their own topics`,
  traits: ({ hasRawClients }) => hasRawClients ? ["raw_clients"] : [],
  start: (world, { settings }) => new Tenants(world, settings),
  actions: {
    ...RAW_ACTIONS,
    tenant_group: action({
      role: "client",
      summary: "a tenant creates, changes or deletes a work group",
      weight: 2,
      draw: (random, _, settings) => ({
        ...drawRequest(random, settings),
        deletes: random.chance(0.25),
        hasDeadLetters: random.chance(0.6),
      }),
      describe: ({ tenant, deletes }) => `${tenant} ${deletes ? "deletes" : "configures"} a group`,
      async run({ deletes, hasDeadLetters, ...request }, running) {
        const group = running.currentGroup;
        if (deletes) return await running.deleteGroup(request, group);
        const call = await running.configure(request, group, hasDeadLetters);
        if (call.outcome === "done") await running.checkGroup(group);
        return call;
      },
    }),
    tenant_topic: action({
      role: "client",
      summary: "a tenant creates or changes a topic",
      draw(random, _, settings) {
        const request = drawRequest(random, settings);
        const owner = random.chance(0.85) ? request.tenant : random.pick(TENANTS);
        return { ...request, owner, isNew: random.chance(0.2) };
      },
      describe: ({ tenant, owner, isNew }) =>
        `${tenant} ${isNew ? "creates" : "changes"} a topic of ${owner}`,
      run: ({ owner, isNew, ...request }, running) => running.administer(request, owner, isNew),
    }),
    tenant_script: action({
      role: "client",
      summary: "a script of a tenant changes a topic, with a new login for each command",
      atMost: 6,
      draw: (random, _, settings) => ({
        ...drawRequest(random, settings),
        commands: random.pick([3, 10]),
      }),
      describe: ({ tenant, commands }) =>
        `a script of ${tenant} changes its topic in ${counted(commands, "command")}`,
      run: ({ commands, ...request }, running) => running.runScript(request, commands),
    }),
  },
};
