/** This module defines the switches, which are the things that an operator can turn on and off. */

import type { Client } from "../../../../../client/client.ts";
import { drainBrokerMethod } from "../../../../../protocol/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../../operator/commands.ts";

/** The topic of all groups and schedules. It is not in the plan, so no other action changes it. */
export const TOPIC = "switches";
const topics = [TOPIC];
/** The schedule is due too rarely to tick within a run. */
const cron = "0 0 29 2 *";
const RETENTION_SECONDS = 86_400;

export interface Switch {
  /** Creates what must exist before it can be turned. A switch begins in the state off. */
  create?(client: Client, name: string): Promise<unknown>;
  turn(client: Client, name: string, isOn: boolean): Promise<unknown>;
  /** Returns the HTTP request that does the same as `turn`. */
  request(name: string, isOn: boolean): readonly [route: string, fields?: object];
  /** The codes with which HTTP says that it is off or on already. */
  readonly unchangedCodes?: readonly string[];
  /** Drains have none, because other actions share them. `judgeDrains` checks those. */
  isOn?(client: Client, name: string): Promise<boolean>;
}

function createGroup(client: Client, name: string): Promise<boolean> {
  return client.jobs(name).configure({ topics, retries: 0 });
}

async function findTopic(client: Client, name: string) {
  return (await client.listTopics()).find((topic) => topic.name === name);
}

export const SWITCHES = {
  topic: {
    turn: (client, name, isOn) =>
      isOn
        ? client.createTopic(name, { partitions: 1, ifNotExists: true })
        : client.deleteTopic(name),
    request: (name, isOn) => isOn ? ["POST /topics", { name }] : [`DELETE /topics?name=${name}`],
    unchangedCodes: ["no_such_topic", "topic_exists"],
    isOn: async (client, name) => await findTopic(client, name) !== undefined,
  },
  retention: {
    create: (client, name) => client.createTopic(name, { partitions: 1, ifNotExists: true }),
    turn: (client, name, isOn) =>
      client.alterTopic(name, { retentionMs: isOn ? 1_000 * RETENTION_SECONDS : 0 }),
    request: (
      name,
      isOn,
    ) => [`PATCH /topics/${name}`, { retention_seconds: isOn ? RETENTION_SECONDS : 0 }],
    isOn: async (client, name) => Boolean((await findTopic(client, name))?.retentionMs),
  },
  group: {
    turn: (client, name, isOn) => isOn ? createGroup(client, name) : client.jobs(name).delete(),
    request: (name, isOn) =>
      isOn ? [`PUT /groups/${name}`, { topics }] : [`DELETE /groups/${name}`],
    unchangedCodes: ["no_such_group"],
    isOn: (client, name) => client.jobs(name).exists(),
  },
  pause: {
    create: createGroup,
    turn: (client, name, isOn) => client.jobs(name)[isOn ? "pause" : "resume"](),
    request: (name, isOn) => [`POST /groups/${name}/${isOn ? "pause" : "resume"}`, {}],
    isOn: async (client, name) => (await client.jobs(name).describe()).isPaused,
  },
  setting: {
    create: createGroup,
    turn: (client, name, isOn) => client.jobs(name).configure({ topics, retries: Number(isOn) }),
    request: (name, isOn) => [`PUT /groups/${name}`, { topics, retries: Number(isOn) }],
    isOn: async (client, name) => (await client.jobs(name).describe()).settings.retries === 1,
  },
  schedule: {
    turn(client, name, isOn) {
      const schedules = client.schedules(TOPIC);
      return isOn ? schedules.set(name, { cron, value: name }) : schedules.delete(name);
    },
    request(name, isOn) {
      const path = `/topics/${TOPIC}/schedules/${name}`;
      return isOn ? [`PUT ${path}`, { cron, text: name }] : [`DELETE ${path}`];
    },
    unchangedCodes: ["no_such_schedule"],
    isOn: async (client, name) =>
      (await client.schedules(TOPIC).list()).some((one) => one.name === name),
  },
  drain: {
    turn(client, broker, draining) {
      const request = { requestId: client.newRequestId(), broker, draining };
      return client.managers.request(drainBrokerMethod, request, REQUEST_TIMEOUT_MS);
    },
    request: (broker, isOn) => ["POST /brokers/drain", { broker, cancel: !isOn }],
  },
} as const satisfies Readonly<Record<string, Switch>>;

export type SwitchKind = keyof typeof SWITCHES;

/** Returns the names of the topics, groups or schedules that are the switches of a kind. */
export function namesOf(kind: SwitchKind): string[] {
  return kind === "drain" ? [] : [`${kind}-1`, `${kind}-2`];
}
