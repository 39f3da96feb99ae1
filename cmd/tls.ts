/** `trilog tls`: certificates for a small cluster, without an authority of one's own. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { initTls } from "../lib/tools/credentials/authority.ts";

const examples = [
  "trilog tls init ./tls 10.0.0.1 10.0.0.2 10.0.0.3",
  "trilog tls init ./tls queue1.example --days 90",
] as const;

const init = defineCommand({
  name: "init",
  summary: "make a private authority, and a certificate for each server",
  details:
    "DIR gets ca.pem, which servers and clients need, ca.key, which stays where it is, and\n" +
    "HOST.pem and HOST.key for each HOST: the name or address that others dial. Run again, it\n" +
    "makes new certificates by the same authority; SIGHUP has a server read its files again.",
  examples,
  positionals: {
    dir: { help: "directory of the authority" },
    hosts: { rest: true, help: "names or addresses of the servers (default: this machine only)" },
  },
  flags: {
    // With the day before, in which they begin: Apple takes 825 days in all.
    days: { type: "integer", min: 1, max: 3_650, default: "824", help: "validity of certificates" },
  },
  run: initTls,
});

export const command = defineCommand({
  name: "tls",
  summary: "make certificates for a small cluster",
  examples,
  subcommands: [init],
});
