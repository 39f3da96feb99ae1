/** What comes before a worker's first job: its group is made, with its settings and its partitions. */

import { TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/keyed_mutex.ts";
import type { WorkRequest, WorkSettings } from "../protocol/work.ts";
import type { HomeCommand } from "./commands.ts";
import type { Messages } from "./lane_supply.ts";
import type { HomeLeadership } from "./leadership.ts";
import type { WorkGroup } from "./machine.ts";
import { areSame, changedSettings, maySet, USUAL_SETTINGS } from "./work_rules.ts";

export interface EnrolmentOptions extends HomeLeadership {
  readonly messages: Messages;
  readonly run: (command: HomeCommand) => Promise<unknown>;
  /** A group is new, or has new settings. */
  readonly onSet: (group: string) => void;
}

/** How often a topic is looked at for new partitions. */
const TOPIC_MEMORY_MS = 5_000;

export class Enrolment {
  /** By group and topic. */
  private readonly seenMs = new Map<string, Map<string, number>>();

  /** Of two first workers each must see what the other has set. */
  private readonly setting = new KeyedMutex<string>(Infinity);

  constructor(private readonly options: EnrolmentOptions) {}

  /** Makes the group, and begins in partitions that it does not know yet. */
  async prepare(request: WorkRequest): Promise<void> {
    const { group: name, topics, fromEnd } = request;
    const { machine, messages, clock, run } = this.options;
    const present = maySet(request) ? undefined : machine.group(name)?.settings;
    const settings = present ?? await this.setting.run(name, () => this.set(request));
    const firstStart = settings.begins ?? (fromEnd ? "latest" : "earliest");
    for (const topic of topics) {
      const nowMs = clock.monotonicMs();
      if (nowMs - (this.seenMs.get(name)?.get(topic) ?? -Infinity) < TOPIC_MEMORY_MS) continue;
      const places = await messages.partitions(topic);
      const group = machine.group(name);
      const added = places.filter(({ groupId }) => !group?.lanes.has(groupId));
      // A partition that appears after the group has started on its topic holds only newer messages.
      const begins = group !== undefined && hasStartedOn(group, topic) ? "earliest" : firstStart;
      const partitions = await Promise.all(
        added.map(async (place) => ({ ...place, offset: await messages.offset(place, begins) })),
      );
      if (partitions.length > 0) await run({ kind: "begin", group: name, partitions });
      this.seenMs.set(name, (this.seenMs.get(name) ?? new Map()).set(topic, nowMs));
    }
  }

  /** The group is deleted: one of its name begins anew. */
  forget(group: string): void {
    this.seenMs.delete(group);
  }

  private async set(request: WorkRequest): Promise<WorkSettings> {
    const { group: name, topics } = request;
    const { machine, messages, run, onSet } = this.options;
    const present = machine.group(name)?.settings;
    if (present !== undefined && !maySet(request)) return present;
    const wanted = changedSettings(present ?? USUAL_SETTINGS, request.settings);
    if (wanted.deadLetters !== null && topics.includes(wanted.deadLetters)) {
      throw refused(name, `its dead letters go to ${wanted.deadLetters}, and would come again`);
    }
    if (present !== undefined && areSame(present, wanted)) return present;
    if (present === undefined && machine.members.groups.has(name)) {
      throw refused(name, "it is a consumer group: take another name");
    }
    // A mistyped topic makes no group, and loses no dead letters.
    const named = [...topics, request.settings.deadLetters ?? ""].filter((topic) => topic !== "");
    await Promise.all(named.map((topic) => messages.partitions(topic)));
    await run({ kind: "set_group", group: name, settings: wanted });
    onSet(name);
    return wanted;
  }
}

/** Whether the group consumes a topic of this name, or did until the topic was deleted. */
function hasStartedOn({ lanes, deletedTopics }: WorkGroup, topic: string): boolean {
  return lanes.values().some((lane) => lane.topic === topic) ||
    (deletedTopics ?? []).includes(topic);
}

function refused(group: string, state: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot work as group ${group}: ${state}`);
}
