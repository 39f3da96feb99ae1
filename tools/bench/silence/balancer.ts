/** This module starts HAProxy with the manual's settings, so that it balances each HTTP request. */

import { ADDRESSES, HOST, type Machines } from "./machines.ts";

export const BALANCER_ADDRESS = `${HOST}:8081`;

export function startBalancer({ namespace, secrets }: Machines): void {
  const { authority, certificate, key } = secrets;
  // Each cluster has its own files, in the folder that the harness removes.
  const path = `${key}.${crypto.randomUUID()}`;
  const pair = [certificate, key].map((file) => Deno.readTextFileSync(file));
  Deno.writeTextFileSync(`${path}.pem`, pair.join("\n"), { mode: 0o600 });
  const lines = [
    ...["global", "maxconn 4000", "listen trilog", "mode http"],
    `bind ${BALANCER_ADDRESS} ssl crt ${path}.pem`,
    ...["timeout connect 5s", "timeout client 75s", "timeout server 75s"],
    ...["timeout http-keep-alive 60s", "retries 3", "option redispatch 1"],
    ...["balance roundrobin", "option httpchk GET /health/ready"],
    ...ADDRESSES.map((address, at) => `server s${at} ${address} check ssl ca-file ${authority}`),
  ];
  Deno.writeTextFileSync(`${path}.cfg`, `${lines.join("\n")}\n`);
  namespace.start("haproxy", "-q", "-f", `${path}.cfg`);
}
