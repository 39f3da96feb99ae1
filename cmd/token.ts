/** `trilog token`: make the secret of a cluster, and the one that its clients get. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { securityFlags } from "../lib/tools/cli/common_flags.ts";
import { printClientToken, printNewToken } from "../lib/tools/credentials/secrets.ts";

const create = defineCommand({
  name: "create",
  summary: "print a new token for the servers of a cluster",
  details: "Store it in a file that only its owner may read, and give it to --token-file.",
  examples: [
    "(umask 077; trilog token create > token)",
    "trilog manager --token-file token --id m1 --listen 10.0.0.1:9001 --data ./m1" +
    " --peers m1=10.0.0.1:9001",
  ],
  run: printNewToken,
});

const client = defineCommand({
  name: "client",
  summary: "print the token for a cluster's clients",
  details: "It is made from the cluster's token. With it a process can do what clients can, and\n" +
    "not what servers can. The HTTP API takes it as Authorization: Bearer.",
  examples: [
    "(umask 077; trilog token client --token-file token > client-token)",
    'curl -H "Authorization: Bearer $(cat client-token)" http://10.0.0.1:9201/topics',
  ],
  flags: { tokenFile: { ...securityFlags.tokenFile, required: true } },
  run: printClientToken,
});

export const command = defineCommand({
  name: "token",
  summary: "make the secrets of a cluster and of its clients",
  examples: [
    "(umask 077; trilog token create > token)",
    "trilog token client --token-file token",
  ],
  subcommands: [create, client],
});
