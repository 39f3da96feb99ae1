/** Certificates and authorities that flags name, as the network takes them. */

import process from "node:process";
import { TrilogError } from "../../base/errors.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { tcpSockets } from "../../consensus/net/tcp.ts";
import { type Certificate, checkCertificate, TlsSockets } from "../../consensus/net/tls.ts";
import { type PemKind, pemText } from "./pem.ts";
import { refuseReadable } from "./secrets.ts";
import { readBytes } from "../cli/deno_text_file.ts";

/** What of the flags concerns TLS. */
export interface TlsFlags {
  readonly tlsCa?: string | undefined;
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly insecure?: boolean;
}

/** `--tls-ca system`: the authorities that the system trusts. */
const SYSTEM = "system";

/** The network of a client: under TLS where `--tls-ca` is given. Throws `usage`. */
export function clientSockets(flags: TlsFlags): Sockets {
  return flags.tlsCa === undefined && flags.tlsCert === undefined
    ? tcpSockets
    : new TlsSockets({ authorities: authoritiesOf(flags), certificate: null });
}

/** A server's certificate, which SIGHUP has read again, and what it is used for. */
export class ServerTls {
  readonly sockets: TlsSockets;
  private readonly users: ((certificate: Certificate) => void | Promise<void>)[] = [];

  private constructor(private readonly flags: TlsFlags, public certificate: Certificate) {
    this.sockets = new TlsSockets({ authorities: authoritiesOf(flags), certificate });
    this.onRenewal((certificate) => this.sockets.renew(certificate));
  }

  /** Null where the flags name no certificate. Throws `usage` for one that cannot be used. */
  static from(flags: TlsFlags): ServerTls | null {
    const { tlsCert, tlsKey, tlsCa } = flags;
    if (tlsCert === undefined && tlsKey === undefined && tlsCa === undefined) return null;
    return new ServerTls(flags, readCertificate(flags));
  }

  /** Calls `use` with each certificate that takes the place of the first. */
  onRenewal(use: (certificate: Certificate) => void | Promise<void>): void {
    this.users.push(use);
  }

  /** Reads the files again; throws `usage`, and goes on with what it has, where they are wrong. */
  async reload(): Promise<void> {
    const certificate = readCertificate(this.flags);
    for (const use of this.users) await use(certificate);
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
  // By itself the runtime trusts Mozilla's list, which has no authority of a company.
  const { getCACertificates } = process.getBuiltinModule("node:tls") as unknown as {
    getCACertificates(type: "system"): readonly string[];
  };
  return getCACertificates("system");
}

export function readPem(path: string, kind: PemKind): string {
  return pemText(readBytes(path), path, kind);
}
