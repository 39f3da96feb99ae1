/**
 * This module implements `trilog completions`, which prints a shell completion script. With
 * `--names`, the command prints the names (of topics, for example) that the script offers as
 * completions.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { clusterStatusMethod, listGroupsMethod } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import { completionScript, type Shell } from "../../terminal/completions.ts";
import type { NameKind } from "../../terminal/flags.ts";
import { printLines } from "../../terminal/terminal.ts";
import { type ManagerCall, withManagers } from "../shared/managers_client.ts";

/**
 * The timeout for fetching names. It is short because the user's shell is blocked in the meantime.
 */
const NAMES_TIMEOUT_MS = 1_000;

export async function printCompletions(
  { flags, args, commands, terminal }: Invocation<
    QueueFlags & { readonly names: NameKind | undefined },
    { readonly shell: Shell | undefined }
  >,
): Promise<number> {
  const { names } = flags;
  if ((names === undefined) === (args.shell === undefined)) {
    throw new TrilogError("usage", "Cannot run completions: give either a shell or --names KIND");
  }
  if (args.shell === undefined) {
    await printLines(
      terminal,
      await withManagers(flags, (callManager) => namesOf(names!, callManager)),
    );
  } else await terminal.write(utf8(completionScript(args.shell, await commands())));
  return 0;
}

async function namesOf(kind: NameKind, callManager: ManagerCall): Promise<string[]> {
  if (kind === "group") {
    const { groups } = await callManager(
      listGroupsMethod,
      { consistency: "stale" },
      NAMES_TIMEOUT_MS,
    );
    return groups.map(({ name }) => name);
  }
  const request = { consistency: "stale" } as const;
  const { managers, brokers, partitions } = await callManager(
    clusterStatusMethod,
    request,
    NAMES_TIMEOUT_MS,
  );
  switch (kind) {
    case "broker":
      return brokers.map(({ id }) => id);
    case "manager":
      return managers.map(({ id }) => id);
    case "topic":
      return [...new Set(partitions.map(({ topic }) => topic))];
    case "partition":
      return partitions.map(({ topic, partition }) => `${topic}/${partition}`);
  }
}
