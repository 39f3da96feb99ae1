/**
 * This module declares `trilog schedule` and its subcommands, which manage the schedules of a
 * topic.
 */

import {
  deleteSchedule,
  listSchedules,
  pauseSchedule,
  resumeSchedule,
  runSchedule,
  setFlags,
  setSchedule,
  showSchedule,
} from "../lib/cli/schedule/schedules.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { queueFlags } from "../lib/terminal/common_flags.ts";

const topic = { help: "the queue or topic that receives the jobs", completion: "topic" } as const;
const topicAndName = { topic, name: { help: "name of the schedule" } } as const;

const set = defineCommand({
  name: "set",
  summary: "create or change a schedule",
  details: "The cluster adds one job to the queue at every time that matches the cron\n" +
    "expression, even if some servers fail. The fields of the expression are minute,\n" +
    "hour, day, month and weekday. An optional field for seconds may come first.\n" +
    "With --every, the times are the multiples of that interval since 1970.\n" +
    "If the schedule exists, its whole definition is replaced, so omitted flags return\n" +
    "to their defaults. Setting the same definition again has no effect. A paused\n" +
    "schedule stays paused.",
  examples: [
    "trilog schedule set reports nightly --cron '0 3 * * *' --zone Europe/Berlin --value '{}'",
    "trilog schedule set billing hourly --cron @hourly --missed all",
    "trilog schedule set syncs tenant:42 --every 90s",
  ],
  positionals: topicAndName,
  flags: setFlags,
  run: setSchedule,
});

const list = defineCommand({
  name: "list",
  summary: "list the schedules of a queue or topic, with their last and next times",
  examples: ["trilog schedule list reports", "trilog schedule list reports --json"],
  positionals: { topic },
  flags: queueFlags,
  run: listSchedules,
});

const show = defineCommand({
  name: "show",
  summary: "show a schedule and the job that it adds",
  examples: ["trilog schedule show reports nightly", "trilog schedule show reports nightly --json"],
  positionals: topicAndName,
  flags: queueFlags,
  run: showSchedule,
});

const run = defineCommand({
  name: "run",
  summary: "add the job of a schedule now",
  details: "The job has the additional header trilog-manual. The schedule's ticks do not change.",
  examples: ["trilog schedule run reports nightly", "trilog schedule run reports nightly --json"],
  positionals: topicAndName,
  flags: queueFlags,
  run: runSchedule,
});

const pause = defineCommand({
  name: "pause",
  summary: "stop the ticks of a schedule until it is resumed",
  details: "The schedule stays paused when a deployment sets it again.",
  examples: [
    "trilog schedule pause reports nightly",
    "trilog schedule pause reports nightly --json",
  ],
  positionals: topicAndName,
  flags: queueFlags,
  run: pauseSchedule,
});

const resume = defineCommand({
  name: "resume",
  summary: "let a paused schedule continue",
  details: "The schedule adds no jobs for the ticks of the pause.",
  examples: [
    "trilog schedule resume reports nightly",
    "trilog schedule resume reports nightly --json",
  ],
  positionals: topicAndName,
  flags: queueFlags,
  run: resumeSchedule,
});

const remove = defineCommand({
  name: "delete",
  summary: "delete a schedule",
  details: "The jobs that the schedule has already added remain in the queue.",
  examples: [
    "trilog schedule delete reports nightly",
    "trilog schedule delete reports nightly --json",
  ],
  positionals: topicAndName,
  flags: queueFlags,
  run: deleteSchedule,
});

export const command = defineCommand({
  name: "schedule",
  summary: "add jobs to a queue or topic at intervals, or by cron expressions",
  examples: [
    "trilog schedule set reports nightly --cron '0 3 * * *'",
    "trilog schedule list reports",
  ],
  subcommands: [set, list, show, run, pause, resume, remove],
});
