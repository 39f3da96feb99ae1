/** The completion script of a shell, and the names of a cluster that it asks for. */

import { utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { clusterStatusMethod, listGroupsMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { completionScript, type Shell } from "../cli/completions.ts";
import type { NameKind } from "../cli/flags.ts";
import { printLines } from "../cli/terminal.ts";
import { type Ask, withManagers } from "../operations/managers_client.ts";

/** A shell waits for the names: better none than late ones. */
const NAMES_MS = 1_000;

export async function printCompletions(
  { flags, args, commands, terminal }: Invocation<
    QueueFlags & { readonly names: NameKind | undefined },
    { readonly shell: Shell | undefined }
  >,
): Promise<number> {
  const { names } = flags;
  if ((names === undefined) === (args.shell === undefined)) {
    throw new TrilogError("usage", "Cannot run completions: name a shell, or --names KIND");
  }
  if (args.shell === undefined) {
    await printLines(terminal, await withManagers(flags, (ask) => namesOf(names!, ask)));
  } else await terminal.write(utf8(completionScript(args.shell, await commands())));
  return 0;
}

async function namesOf(kind: NameKind, ask: Ask): Promise<string[]> {
  if (kind === "group") {
    const { groups } = await ask(listGroupsMethod, { consistency: "stale" }, NAMES_MS);
    return groups.map(({ name }) => name);
  }
  const request = { consistency: "stale" } as const;
  const { managers, brokers, partitions } = await ask(clusterStatusMethod, request, NAMES_MS);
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
