/**
 * This module parses and formats network addresses of the form `host:port`, with an IPv6 host in
 * brackets.
 */

import { TrilogError } from "../../../base/errors.ts";

export interface Address {
  readonly hostname: string;
  /** The port, from 0 to 65535. When listening, 0 asks the system to select a free port. */
  readonly port: number;
}

const ADDRESS_PATTERN = /^(?:\[([0-9a-fA-F:.%a-z]+)\]|([a-zA-Z0-9._-]+)):([0-9]{1,5})$/;

/** Parses `host:port`. Throws `invalid_argument` for any other text. */
export function parseAddress(text: string): Address {
  const match = ADDRESS_PATTERN.exec(text);
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    const message = `Cannot use address ${JSON.stringify(text)}: it is not HOST:PORT`;
    throw new TrilogError("invalid_argument", message);
  }
  return { hostname: match[1] ?? match[2], port };
}

export function formatAddress(address: Address): string {
  const host = address.hostname.includes(":") ? `[${address.hostname}]` : address.hostname;
  return `${host}:${address.port}`;
}

/** Whether a server that listens on this address listens on all addresses of its machine. */
export function isWildcard(address: string): boolean {
  return address.startsWith("0.0.0.0:") || address.startsWith("[::]:");
}

export function isLoopbackHost(hostname: string): boolean {
  return hostname === "localhost" || hostname === "::1" || /^127\.\d+\.\d+\.\d+$/.test(hostname);
}

/** Returns `address` with a different host and the same port. */
export function withHost(address: string, hostname: string): string {
  return formatAddress({ hostname, port: parseAddress(address).port });
}
