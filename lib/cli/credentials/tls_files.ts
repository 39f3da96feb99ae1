/**
 * This module loads the certificates, keys and certificate authorities (CAs) named by the TLS
 * flags.
 */

import process from "node:process";
import { TrilogError } from "../../base/errors.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { tcpSockets } from "../../consensus/net/tcp.ts";
import { type Certificate, checkCertificate, TlsSockets } from "../../consensus/net/tls.ts";
import { type PemKind, pemText } from "./pem.ts";
import { refuseReadable } from "./secrets.ts";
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

/** A server's certificate, and the listeners to notify when SIGHUP reloads it. */
export class ServerTls {
  readonly sockets: TlsSockets;
  private readonly renewalListeners: ((certificate: Certificate) => void | Promise<void>)[] = [];

  private constructor(private readonly flags: TlsFlags, public certificate: Certificate) {
    this.sockets = new TlsSockets({ certificateAuthorities: authoritiesOf(flags), certificate });
    this.onRenewal((certificate) => this.sockets.renew(certificate));
  }

  /** Returns null if no TLS flag is given. Throws `usage` if the certificate cannot be used. */
  static from(flags: TlsFlags): ServerTls | null {
    const { tlsCert, tlsKey, tlsCa } = flags;
    if (tlsCert === undefined && tlsKey === undefined && tlsCa === undefined) return null;
    return new ServerTls(flags, readCertificate(flags));
  }

  /** Calls `use` with the new certificate after each reload. */
  onRenewal(use: (certificate: Certificate) => void | Promise<void>): void {
    this.renewalListeners.push(use);
  }

  /**
   * Reloads the files. If they are invalid, it throws `usage` and keeps the current certificate.
   */
  async reload(): Promise<void> {
    const certificate = readCertificate(this.flags);
    for (const use of this.renewalListeners) await use(certificate);
    this.certificate = certificate;
  }
}

function readCertificate(flags: TlsFlags): Certificate {
  const { tlsCert, tlsKey, insecure = false } = flags;
  if (tlsCert === undefined || tlsKey === undefined) {
    throw new TrilogError("usage", "Cannot serve TLS: --tls-cert and --tls-key are both needed");
  }
  const certificate = { cert: readPem(tlsCert, "certificate"), key: readPem(tlsKey, "key") };
  if (!insecure) refuseReadable(tlsKey, "key");
  checkCertificate(certificate);
  return certificate;
}

function authoritiesOf({ tlsCa = SYSTEM }: TlsFlags): readonly string[] {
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
