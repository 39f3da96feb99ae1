/**
 * This module loads the certificates, keys and certificate authorities (CAs) named by the TLS
 * flags.
 */

import process from "node:process";
import type { Sockets } from "../../consensus/net/socket.ts";
import { tcpSockets } from "../../consensus/net/tcp.ts";
import { TlsSockets } from "../../consensus/net/tls/tls.ts";
import { type PemKind, pemText } from "./pem.ts";
import { readBytes } from "../../terminal/deno_text_file.ts";

/** The flags that configure TLS. */
export interface TlsFlags {
  readonly tlsCa?: string | undefined;
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly insecure?: boolean;
}

/** The value of `--tls-ca` that selects the CAs trusted by the operating system. */
const SYSTEM = "system";

/** Returns a client's transport, which uses TLS if `--tls-ca` is given. Throws `usage`. */
export function clientSockets(flags: TlsFlags): Sockets {
  return flags.tlsCa === undefined && flags.tlsCert === undefined
    ? tcpSockets
    : new TlsSockets({ certificateAuthorities: authoritiesOf(flags), certificate: null });
}

export function authoritiesOf({ tlsCa = SYSTEM }: TlsFlags): readonly string[] {
  if (tlsCa !== SYSTEM) return [readPem(tlsCa, "certificate")];
  // By default the runtime trusts only Mozilla's list, which does not include a company's private
  // CA.
  const { getCACertificates } = process.getBuiltinModule("node:tls") as unknown as {
    getCACertificates(type: "system"): readonly string[];
  };
  return getCACertificates("system");
}

export function readPem(path: string, kind: PemKind): string {
  return pemText(readBytes(path), path, kind);
}
