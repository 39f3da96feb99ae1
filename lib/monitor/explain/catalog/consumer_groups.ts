/** PURE. This module defines the findings about consumer groups. */

import { groupedNumber } from "../../../base/text/units.ts";
import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

const BACKLOG_MESSAGES = 1_000;
const BEHIND_SECONDS = 60;
const DAY_SECONDS = 86_400;

export const CONSUMER_GROUP_FINDINGS = {
  consumers_backlog: {
    level: "warning",
    meaning: `A consumer group is more than ${groupedNumber(BACKLOG_MESSAGES)} messages behind.`,
    threshold: BACKLOG_MESSAGES,
    alert: {
      name: "TrilogConsumersLag",
      expression: [
        "sum by (job, group) (max by (job, group, topic, partition) (trilog_group_lag))",
        `> ${BACKLOG_MESSAGES}`,
      ],
      duration: "5m",
      severity: "warning",
      summary: "Consumer group {{ $labels.group }} lags by {{ $value }} messages",
      description: `A consumer group is more than ${groupedNumber(BACKLOG_MESSAGES)} messages ` +
        "behind. Check its members with `trilog group describe`, and add consumers or partitions.",
    },
  },
  consumers_behind: {
    level: "suspect",
    meaning: `A consumer group with members is ${BEHIND_SECONDS} s behind, and is not catching up.`,
    threshold: BEHIND_SECONDS,
  },
  consumers_retain_messages: {
    level: "warning",
    meaning: "An `--until-done` topic has kept a message for a consumer group for a day.",
    threshold: DAY_SECONDS,
  },
  consumers_skip_messages: {
    level: "suspect",
    meaning: "A consumer group has committed an offset beyond the end of a partition.",
    alert: {
      name: "TrilogConsumersSkipMessages",
      expression: ["max by (job, group, topic) (trilog_group_beyond_end) > 0"],
      duration: null,
      severity: "warning",
      summary: "Consumer group {{ $labels.group }} will skip messages of {{ $labels.topic }}",
      description: "A group has committed an offset beyond the end of a partition, so it skips " +
        "new messages. Stop its members, and correct the offset with `trilog group reset`.",
    },
  },
  consumers_miss_lost_messages: {
    level: "busy",
    meaning: "A consumer group has not yet passed the offsets that an unclean recovery lost.",
    alert: {
      name: "TrilogConsumersMissLostMessages",
      expression: ["max by (job, group, topic) (trilog_group_losses) > 0"],
      duration: null,
      severity: "warning",
      summary: "Consumer group {{ $labels.group }} will miss lost messages of {{ $labels.topic }}",
      description: "An unclean recovery may have lost messages that a group has not read. Find " +
        "the offsets with `trilog explain`, and produce the messages again if you can.",
    },
  },
} as const satisfies FindingDefinitions;
