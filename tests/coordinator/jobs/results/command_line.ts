/** This module runs the commands on jobs against a cluster on virtual time. */

import { command as group } from "../../../../cmd/group.ts";
import { command as job } from "../../../../cmd/job.ts";
import { command as schedule } from "../../../../cmd/schedule.ts";
import { parseCommand, resolveCommand } from "../../../../lib/terminal/parse.ts";
import { FakeTerminal } from "../../../terminal/fake_terminal.ts";

/** Returns what a command prints, or the message of its error. */
export async function run({ cluster: { deployment, program } }, line: string): Promise<string> {
  const { clock, random, sockets } = program;
  const TRILOG_BOOTSTRAP = deployment.peers.map(({ address }) => address).join(",");
  const terminal = new FakeTerminal({ environment: { TRILOG_BOOTSTRAP } });
  const [name, ...given] = line.split(" ");
  const { command, words } = resolveCommand({ group, job, schedule }[name], given);
  const parsed = parseCommand(command, words, (name) => terminal.environment(name));
  const runtime = { clock, random, sockets, newRequestId: program.client.newRequestId };
  return await command.run({ ...parsed, flags: { ...parsed.flags, runtime }, terminal })
    .then(() => terminal.stdout + terminal.stderr, ({ message }) => message);
}
