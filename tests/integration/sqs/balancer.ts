/**
 * This module is a TCP load balancer, because an SDK knows only one endpoint. It sends a connection
 * to the first server that accepts it. It never repeats a request, so the client sees every broken
 * connection.
 */

import { connect, createServer, type Socket } from "node:net";
import { freeAddress } from "../../../tools/harness/harness.ts";

function endpointOf(address: string) {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
}

function forward(client: Socket, [address, ...others]: readonly string[]): void {
  if (address === undefined) return void client.destroy();
  let isConnected = false;
  const server = connect({ ...endpointOf(address), noDelay: true }, () => {
    isConnected = true;
    client.pipe(server).pipe(client);
  });
  server.on("error", () => isConnected ? client.destroy() : forward(client, others));
  client.on("close", () => server.destroy());
}

/** Starts a load balancer that runs until this process exits, and returns its address. */
export function startBalancer(servers: readonly string[]): string {
  const address = freeAddress();
  createServer({ noDelay: true }, (client) => {
    client.on("error", () => client.destroy());
    forward(client, servers);
  }).listen(endpointOf(address));
  return address;
}
