/**
 * What the sources of the next release may look like: a level more, with a field more of a command and of
 * the state, another command in the log, and another outcome of a command.
 */

import type { Patch } from "./builds.ts";

const LEVELS = "lib/base/levels.ts";
const TOPICS = "lib/queue/metadata/topics.ts";
const COMMANDS = "lib/queue/partition/commands.ts";

export const nextRelease: readonly Patch[] = [
  { file: LEVELS, find: "HIGHEST_LEVEL = 3;", put: "HIGHEST_LEVEL = 4;" },
  // Topics have an owner.
  {
    file: "lib/queue/protocol/metadata.ts",
    find: "  settings: topicSettings,\n}, changed);",
    put: '  settings: topicSettings,\n  owner: t.since(4, t.text, ""),\n}, changed);',
  },
  {
    file: "lib/queue/metadata/state.ts",
    find: "  partitions: t.list(partitionCodec),\n",
    put: '  partitions: t.list(partitionCodec),\n  owner: t.since(4, t.text, ""),\n',
  },
  {
    file: TOPICS,
    find: "      settings: fields.settings,\n",
    put: "      settings: fields.settings,\n      owner: fields.owner,\n",
  },
  {
    file: "lib/tools/operations/managers_client.ts",
    find: "name, partitions, settings };",
    put: 'name, partitions, settings, owner: name.startsWith("owned") ? "me" : "" };',
  },
  // What exists already is refused in other words.
  {
    file: TOPICS,
    find: "`Cannot ${act}: it exists`",
    put: "`Cannot ${act}: ${(level ?? 1) >= 4 ? 'there is one of that name' : 'it exists'}`",
  },
  {
    file: TOPICS,
    find: "  apply(state, fields, { timeMs }) {\n    const act = `create topic",
    put: "  apply(state, fields, { timeMs, level }) {\n    const act = `create topic",
  },
  // Offsets of groups are committed by another command.
  {
    file: COMMANDS,
    find: "  commit: form(2,",
    put: "  commit_again: form(200, { group: t.name, generation: t.whole, member: t.token, " +
      "offset: t.whole }, 4),\n  commit: form(2,",
  },
  { file: COMMANDS, find: '  "commit",\n', put: '  "commit",\n  "commit_again",\n' },
  {
    file: "lib/queue/partition/positions.ts",
    find: '    case "commit":\n',
    put: '    case "commit_again":\n    case "commit":\n',
  },
  {
    file: "lib/queue/broker/homes.ts",
    find: "move(led.positions, place, command)",
    put: 'move(led.positions, place, home.replica.level >= 4 && command.kind === "commit" ? ' +
      '{ ...command, kind: "commit_again" } : command)',
  },
];
