/**
 * Every change of a group's settings passes through here, whether it comes from a library, a command
 * or the HTTP API, so that a queue gets the same defaults however it is created.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import {
  declaredValuesOf,
  DEFAULT_KEEP_RESULTS_MS,
  DEFAULT_TIMEOUT_MS,
  isBrief,
  mapValues,
  NO_VALUES,
} from "../../protocol/jobs/declared_settings.ts";
import { valuesOfUpdate, withValues } from "../../protocol/jobs/jobs.ts";
import { differences } from "../../protocol/jobs/overrides.ts";
import type { SettingOverride } from "../../protocol/jobs/setting_override.ts";
import { queueKindOf } from "../../protocol/jobs/queue_terms.ts";
import type { HistorySetting } from "../../protocol/jobs/work_features.ts";
import { describeWorkMethod, type WorkDescription, type WorkSettings } from "../../protocol/mod.ts";
import {
  callCoordinatorOf,
  type CoordinatorAccess,
  isCoordinatorTopicMissing,
} from "../connection/coordinators.ts";
import { underlyingRefusal } from "../connection/unknown_outcomes.ts";
import { printWarning } from "../system_stderr.ts";
import {
  type Configuration,
  type ConfigurationAccess,
  recreateHistory,
  sendConfiguration,
  withTopicRetention,
} from "./group_configuration.ts";
import { settingsRequestOf } from "./job_group_options.ts";
import type { JobGroupOptions } from "./job_types.ts";

type RequestFields = Pick<Configuration, "ifMissing" | "defaultKeepResultsMs">;

/** The timeout allows for the creation of the coordinator partitions in a new cluster. */
const CONFIGURE_TIMEOUT_MS = 15_000;

export interface ChangeOptions {
  /** Whether an existing group keeps its settings. It still gains the topics. */
  readonly ifMissing?: boolean | undefined;
  /** How long a declared group keeps results if it has never been told. Defaults to an hour. */
  readonly defaultKeepResultsMs?: number | undefined;
  /** Is told what the change has left out. The default prints a line. */
  readonly onWarning?: ((warning: string) => void) | undefined;
}

/** `JobGroup` does not take this type, because the package's declarations must name no codec. */
interface InformedOptions extends ChangeOptions {
  /** The group as the caller has just read it, which saves a request. */
  readonly stored?: StoredGroup | null | undefined;
}

export interface ChangeResult {
  readonly created: boolean;
  /** The settings that `resetOmitted` has reset, or would have. */
  readonly omitted: readonly SettingOverride[];
}

export interface StoredGroup {
  readonly topics: readonly string[];
  readonly lanes: WorkDescription["lanes"];
  /** The settings are null if the group does not exist. */
  readonly settings: WorkSettings | null;
}

/** Returns null if the user may not see the group. */
export async function readStoredGroup(
  client: CoordinatorAccess,
  group: string,
): Promise<StoredGroup | null> {
  try {
    const { lanes, settings } = await callCoordinatorOf(
      client,
      group,
      describeWorkMethod,
      { group },
      CONFIGURE_TIMEOUT_MS,
    );
    return { topics: lanes.map(({ topic }) => topic), lanes, settings };
  } catch (thrown) {
    const { code } = toTrilogError(thrown);
    if (code === "not_authorized") return null;
    if (code !== "no_such_group" && !isCoordinatorTopicMissing(thrown)) throw thrown;
    return { topics: [], lanes: [], settings: null };
  }
}

/** Returns the options of a queue, with the defaults that it gets if it is new. */
export function newQueueOptions(options: JobGroupOptions): JobGroupOptions {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, history = true } = queueOptions(options);
  return { ...queueOptions(options), timeoutMs, history };
}

function queueOptions(options: JobGroupOptions): JobGroupOptions {
  const { history = isBrief(options.keepResultsMs) ? false : undefined } = options;
  return { ...options, history, steps: true };
}

export class SettingsChange {
  constructor(
    private readonly client: ConfigurationAccess,
    private readonly group: string,
    private readonly options: JobGroupOptions,
    private readonly mode: InformedOptions = {},
  ) {
    // Invalid options are refused without waiting for the cluster.
    settingsRequestOf(group, options);
  }

  /** Applies an operator's settings. With `resetOmitted`, the others return to the declaration. */
  async configure(): Promise<ChangeResult> {
    const { options, mode: { ifMissing = false } } = this;
    const { isMissing, isQueue, settings } = await this.lookUp();
    if (isQueue && options.steps === false && (isMissing || settings?.steps)) {
      const reason = "every queue has steps, which cost a job nothing unless it uses them. Omit it";
      throw new TrilogError("invalid_argument", `Cannot use option steps: ${reason}`);
    }
    const fields = { ifMissing, defaultKeepResultsMs: 0 };
    const request = this.requestOf(
      isQueue ? { ...options, steps: true } : options,
      settings,
      fields,
    );
    if (settings === null) {
      await (isQueue && isMissing ? this.create(fields) : this.send(request));
      return { created: isMissing, omitted: [] };
    }
    const given = valuesOfUpdate(request);
    const declared = declaredValuesOf(settings, given);
    const omitted = differences(
      await withTopicRetention(this.client, settings),
      mapValues((name) => given[name] === null ? declared[name] : null),
    );
    await this.send(options.resetOmitted ? withValues(request, declared) : request);
    return { created: false, omitted };
  }

  /** Applies what a program declares. The coordinator merges it with the stored declaration. */
  async declare(): Promise<ChangeResult> {
    const { options, mode: { ifMissing = false } } = this;
    const { isMissing, isQueue, settings } = await this.lookUp();
    const result = { created: isMissing, omitted: [] };
    const defaultKeepResultsMs = this.mode.defaultKeepResultsMs || DEFAULT_KEEP_RESULTS_MS;
    const fields = { ifMissing, defaultKeepResultsMs };
    if (isQueue && isMissing) {
      // The defaults are sent on their own, so that they do not count as declared.
      await this.create({ ...fields, ifMissing: true });
      if (ifMissing) return result;
    }
    const request = this.requestOf(isQueue ? queueOptions(options) : options, settings, fields);
    const [given, before] = [valuesOfUpdate(request), settings?.declared?.values ?? NO_VALUES];
    const kept = mapValues((name) => given[name] ?? before[name]);
    await this.send(
      options.resetOmitted === false ? withValues(request, kept) : request,
      before.history?.value ?? null,
    );
    // A given history has had its topics created, and `ifMissing` must not delay a first `add`.
    if (!ifMissing && options.history === undefined) {
      await recreateHistory(this.client, this.group, settings?.history);
    }
    return result;
  }

  /**
   * Creates a queue with its defaults. A user who may not create or write the topics of a history
   * gets a queue without one, unless the options have `workflow`. The libraries pass that, because
   * their workers can wait for the topics.
   */
  private async create(fields: RequestFields): Promise<void> {
    const { group, options } = this;
    const send = (history: JobGroupOptions["history"]) =>
      this.send(this.requestOf(newQueueOptions({ ...options, history }), null, fields));
    try {
      await send(options.history);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      const isRefused = [error, toTrilogError(error.cause)]
        .some((one) => underlyingRefusal(one).code === "not_authorized");
      if (!isRefused || options.history !== undefined || options.workflow) throw thrown;
      await send(false);
      this.warn(`Queue ${group} is created without a history. ${error.message}`);
    }
  }

  private async lookUp() {
    const { client, group, options, mode } = this;
    const stored = mode.stored === undefined ? await readStoredGroup(client, group) : mode.stored;
    const topics = [...stored?.topics ?? [], ...options.topics ?? []];
    return {
      // If the user may not see the group, the change is refused too, and names the permission.
      isMissing: stored?.settings === null,
      isQueue: queueKindOf(group, topics) !== null,
      settings: stored?.settings ?? null,
    };
  }

  private requestOf(
    options: JobGroupOptions,
    settings: WorkSettings | null,
    fields: RequestFields,
  ): Configuration {
    const { group } = this;
    // The choice of inputs outlasts an operator's removal of the history.
    const history = settings?.history ?? settings?.declared?.values.history?.value;
    return { group, ...settingsRequestOf(group, options, history?.inputs), ...fields };
  }

  private send(request: Configuration, declaredHistory?: HistorySetting | null): Promise<void> {
    const onWarning = (warning: string) => {
      // A worker must start all the same, and a command or a route shows the settings that result.
      if (declaredHistory !== undefined || this.mode.onWarning) return this.warn(warning);
      throw new TrilogError("outcome_unknown", `${warning}. The other settings have been changed`);
    };
    const options = { deadlineMs: CONFIGURE_TIMEOUT_MS, onWarning, declaredHistory };
    return sendConfiguration(this.client, request, options);
  }

  private warn(warning: string): void {
    (this.mode.onWarning ?? this.client.warn ?? printWarning)(warning);
  }
}
