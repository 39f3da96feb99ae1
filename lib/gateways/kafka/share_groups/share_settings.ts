/**
 * This module maps Kafka's share group settings to the settings of work groups, which are trilog's
 * equivalent of share groups. The work group setting `begins` is the offset at which the group
 * starts in a new topic.
 */

import {
  callCoordinatorPartition,
  coordinatorPartitionOf,
} from "../../../client/connection/coordinators.ts";
import { settingsOfWork } from "../../../client/jobs/work_groups.ts";
import { storedGroupName } from "../../../protocol/groups/group_names.ts";
import {
  type SettingsUpdate,
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkSettings,
} from "../../../protocol/jobs/work.ts";
import type { DescribedSetting, Setting } from "../settings/configs.ts";
import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";
import { coordinatorAccess, REQUEST_TIMEOUT_MS } from "../groups/host.ts";
import type { KafkaHost } from "../host.ts";
import { SettingType } from "../settings/topic_settings.ts";
import type { ReceivedRequest } from "../../../base/requests/received_request.ts";

interface CoordinatorAccess {
  readonly client: Pick<KafkaHost["client"], "partitionRequest">;
}

interface ShareSetting {
  readonly type: number;
  /** Kafka's default value. */
  readonly defaultValue: string;
  readonly documentation: string;
  readonly validValuePattern: RegExp;
  toWorkSettings(value: string): Partial<SettingsUpdate>;
  fromWorkSettings(settings: WorkSettings): string | null;
}

const DEFAULT_DELIVERY_LIMIT = 5;
/** The fields of a work request that acquires no messages. */
export const NO_JOBS = { sequence: 0, maxJobs: 0, maxBytes: 0, maxWaitMs: 0 } as const;

const shareSettings: Readonly<Record<string, ShareSetting>> = {
  "share.auto.offset.reset": {
    type: SettingType.text,
    defaultValue: "latest",
    documentation:
      "Where the group starts in a topic that it has not consumed before: earliest or latest.",
    validValuePattern: /^(earliest|latest)$/,
    toWorkSettings: (value) => ({ begins: value === "earliest" ? value : "latest" }),
    fromWorkSettings: ({ begins }) => begins,
  },
  "share.delivery.count.limit": {
    type: SettingType.int,
    defaultValue: String(DEFAULT_DELIVERY_LIMIT),
    documentation:
      "The maximum number of deliveries of a message, from 1 to 999. After that, the " +
      "message becomes a dead job.",
    validValuePattern: /^[1-9]\d{0,2}$/,
    toWorkSettings: (value) => ({ retries: Number(value) - 1 }),
    fromWorkSettings: ({ retries }) => String(retries + 1),
  },
  "share.isolation.level": {
    type: SettingType.text,
    defaultValue: "read_committed",
    documentation: "Messages of open or aborted transactions are never delivered.",
    validValuePattern: /^read_(un)?committed$/,
    toWorkSettings: () => ({}),
    fromWorkSettings: () => null,
  },
  "share.record.lock.duration.ms": {
    type: SettingType.int,
    defaultValue: "30000",
    documentation: "How long a member may hold a message, from 1000 to 9999999 milliseconds.",
    validValuePattern: /^[1-9]\d{3,6}$/,
    toWorkSettings: (value) => ({ leaseMs: Number(value) }),
    fromWorkSettings: ({ leaseMs }) => String(leaseMs),
  },
};

/**
 * Returns the settings to send with a worker's first request to the group's coordinator. A new
 * group gets Kafka's defaults, and an existing group keeps its settings.
 */
export async function initialSettings(
  { client }: CoordinatorAccess,
  group: string,
): Promise<SettingsUpdate> {
  const isNew = await settingsOfWork(client, group) === null;
  return { ...UNCHANGED_SETTINGS, retries: isNew ? DEFAULT_DELIVERY_LIMIT - 1 : null };
}

export async function describeShareGroup(
  { client }: CoordinatorAccess,
  name: string,
): Promise<DescribedSetting[]> {
  const settings = await settingsOfWork(client, requireName(name));
  return Object.entries(shareSettings).map(
    ([name, { type, defaultValue, documentation, fromWorkSettings }]) => {
      const value = (settings && fromWorkSettings(settings)) ?? defaultValue;
      return { name, type, value, defaultValue, isDefault: value === defaultValue, documentation };
    },
  );
}

export async function changeShareGroup(
  host: Pick<KafkaHost, "client" | "managers" | "newRequestId">,
  name: string,
  changes: readonly Setting[],
  origin: ReceivedRequest | undefined,
): Promise<void> {
  const group = requireName(name);
  const parsed = changes.map(parseSetting);
  const settings = Object.assign({ ...await initialSettings(host, group) }, ...parsed);
  const worker = {
    group,
    worker: host.newRequestId(),
    client: "kafka",
    topics: [],
    partitionRefs: null,
    immediate: null,
    progress: null,
    knowsSteps: false,
    knowsFailures: false,
    knowsLargeValues: false,
    knowsLibraryEntries: false,
    knowsEarmarks: false,
    version: 0,
    isLibrary: false,
  };
  // The settings are sent in the request of a temporary worker. That worker holds no deliveries
  // (`leased`) and requests none, so it leaves the group immediately.
  const request = { ...worker, ...NO_JOBS, fromEnd: true, settings, results: [], leased: [] };
  await origin?.admitChange();
  await callCoordinatorPartition(
    coordinatorAccess(host),
    coordinatorPartitionOf(group),
    workMethod,
    request,
    {
      deadlineMs: REQUEST_TIMEOUT_MS,
    },
  );
}

export function requireName(name: string): string {
  const group = storedGroupName(name);
  if (group !== null) return group;
  throw new KafkaRefusal(
    kafkaError.invalidGroupId,
    "Cannot use the group: the group name is empty or invalid",
  );
}

export function parseSetting({ name, value }: Setting): Partial<SettingsUpdate> {
  const invalidConfigError = (reason: string) =>
    new KafkaRefusal(kafkaError.invalidConfig, `Cannot set ${name.slice(0, 100)}: ${reason}`);
  if (!Object.hasOwn(shareSettings, name)) {
    throw invalidConfigError(
      `the supported group settings are ${Object.keys(shareSettings).join(", ")}`,
    );
  }
  const { defaultValue, validValuePattern, documentation, toWorkSettings } = shareSettings[name];
  if (validValuePattern.test(value ?? defaultValue)) return toWorkSettings(value ?? defaultValue);
  throw invalidConfigError(`the value is not supported. ${documentation}`);
}
