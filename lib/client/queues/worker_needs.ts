/**
 * This module lists every topic and permission that the worker of a queue needs, because a server
 * names only the first that is missing. The Python package has the same list in `_needs.py`.
 */

import { argumentWord } from "../../base/text/shell_words.ts";
import { type ConfigureRequest, topicsOfHistory } from "../../protocol/mod.ts";
import { historyRetentionFlags } from "../jobs/group_configuration.ts";

const STEP_PERMISSIONS_PAGE = "docs/jobs/steps.md#permissions";

export function workerNeeds(
  topic: string,
  partitions: number,
  { settings, limits }: Pick<ConfigureRequest, "settings" | "limits">,
): string {
  const history = limits.history?.value;
  const outputs = [...new Set([settings.deadLetters, limits.outcomes].flatMap((one) => one || []))];
  const historyTopics = topicsOfHistory(history);
  // The flags come first, because none may follow a name that starts with a dash.
  const create = (name: string, ...flags: string[]) =>
    ["trilog topic create", ...flags, argumentWord(name)].join(" ");
  const grant = (right: string, name: string) => `trilog grant USER ${right} ${argumentWord(name)}`;
  const commands = [
    create(topic, "--until-done", ...partitions > 1 ? [`--partitions ${partitions}`] : []),
    ...outputs.map((name) => create(name)),
    ...historyTopics.map((name) => create(name, historyRetentionFlags(history!))),
    grant("consume", topic),
    ...[...outputs, ...historyTopics].map((name) => grant("produce", name)),
  ];
  return "An administrator provides all that this worker needs with these commands, some of which " +
    `may have been run already: \`${commands.join("; ")}\`. Messages and children need ` +
    `more (see ${STEP_PERMISSIONS_PAGE})`;
}
