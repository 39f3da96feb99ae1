/** Settings of share groups, as tools and consumers change them for Kafka. */

import { askHome, homeOf } from "../client/homes.ts";
import { settingsOfWork } from "../client/work_groups.ts";
import { storedGroupName } from "../protocol/group_names.ts";
import {
  UNCHANGED_SETTINGS,
  type WantedSettings,
  workMethod,
  type WorkSettings,
} from "../protocol/work.ts";
import type { DescribedSetting, Setting } from "./configs.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import { homesOf, REQUEST_MS } from "./groups/host.ts";
import type { KafkaHost } from "./host.ts";
import { SettingType } from "./topic_settings.ts";

interface Reach {
  readonly queue: Pick<KafkaHost["queue"], "partitionRequest">;
}

interface ShareSetting {
  readonly type: number;
  /** Kafka's. */
  readonly byDefault: string;
  readonly documentation: string;
  readonly values: RegExp;
  wanted(value: string): Partial<WantedSettings>;
  shown(settings: WorkSettings): string | null;
}

const DELIVERIES = 5;
/** Of a worker's request that asks for no messages. */
export const NO_JOBS = { turn: 0, room: 0, roomBytes: 0, maxWaitMs: 0 } as const;

const shareSettings: Readonly<Record<string, ShareSetting>> = {
  "share.auto.offset.reset": {
    type: SettingType.text,
    byDefault: "latest",
    documentation: "Where the group begins in a topic that is new to it: earliest or latest.",
    values: /^(earliest|latest)$/,
    wanted: (value) => ({ begins: value === "earliest" ? value : "latest" }),
    shown: ({ begins }) => begins,
  },
  "share.delivery.count.limit": {
    type: SettingType.int,
    byDefault: String(DELIVERIES),
    documentation: "A message is handed out so often at most, 1 to 999 times; then it is dead.",
    values: /^[1-9]\d{0,2}$/,
    wanted: (value) => ({ retries: Number(value) - 1 }),
    shown: ({ retries }) => String(retries + 1),
  },
  "share.isolation.level": {
    type: SettingType.text,
    byDefault: "read_committed",
    documentation: "Messages of open or aborted transactions are never handed out.",
    values: /^read_(un)?committed$/,
    wanted: () => ({}),
    shown: () => null,
  },
  "share.record.lock.duration.ms": {
    type: SettingType.int,
    byDefault: "30000",
    documentation: "How long a member may keep a message, 1000 to 9999999 milliseconds.",
    values: /^[1-9]\d{3,6}$/,
    wanted: (value) => ({ leaseMs: Number(value) }),
    shown: ({ leaseMs }) => String(leaseMs),
  },
};

/** A group that Kafka's clients make has Kafka's defaults; one that is there keeps what it has. */
export async function firstSettings({ queue }: Reach, group: string): Promise<WantedSettings> {
  const isNew = await settingsOfWork(queue, group) === null;
  return { ...UNCHANGED_SETTINGS, retries: isNew ? DELIVERIES - 1 : null };
}

export async function describeShareGroup(
  { queue }: Reach,
  name: string,
): Promise<DescribedSetting[]> {
  const settings = await settingsOfWork(queue, requireName(name));
  return Object.entries(shareSettings).map(([name, { type, byDefault, documentation, shown }]) => {
    const value = (settings && shown(settings)) ?? byDefault;
    return { name, type, value, byDefault, isDefault: value === byDefault, documentation };
  });
}

export async function changeShareGroup(
  host: Pick<KafkaHost, "queue" | "managers" | "newRequestId">,
  name: string,
  changes: readonly Setting[],
): Promise<void> {
  const group = requireName(name);
  const wanted = changes.map(settingOf);
  const settings = Object.assign({ ...await firstSettings(host, group) }, ...wanted);
  const worker = { group, worker: host.newRequestId(), client: "kafka", topics: [], places: null };
  const request = { ...worker, ...NO_JOBS, fromEnd: true, settings, results: [], held: [] };
  await askHome(homesOf(host), homeOf(group), workMethod, request, { deadlineMs: REQUEST_MS });
}

export function requireName(name: string): string {
  const group = storedGroupName(name);
  if (group !== null) return group;
  throw new KafkaRefusal(kafkaError.invalidGroupId, "Cannot use a group without a name");
}

function settingOf({ name, value }: Setting): Partial<WantedSettings> {
  const refused = (state: string) =>
    new KafkaRefusal(kafkaError.invalidConfig, `Cannot set ${name.slice(0, 100)}: ${state}`);
  if (!Object.hasOwn(shareSettings, name)) {
    throw refused(`groups have ${Object.keys(shareSettings).join(", ")}`);
  }
  const { byDefault, values, documentation, wanted } = shareSettings[name];
  if (values.test(value ?? byDefault)) return wanted(value ?? byDefault);
  throw refused(`that value cannot be had. ${documentation}`);
}
