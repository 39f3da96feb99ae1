/** This module holds a server's certificate and CAs, and replaces them while it runs. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { parseAddress } from "../../consensus/net/addresses/address.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { type Certificate, checkCertificate, TlsSockets } from "../../consensus/net/tls/tls.ts";
import { MixedSockets } from "../../consensus/net/tls/tls_mixed.ts";
import {
  dateProblemOf,
  type Expiry,
  expiryOf,
  isMarkedAsAuthority,
  verifyCertificate,
} from "./certificates.ts";
import { refuseReadable } from "./secrets.ts";
import { authoritiesOf, readPem, type TlsFlags } from "./tls_files.ts";

/** The flags that configure a server's TLS. */
export interface ServerTlsFlags extends TlsFlags {
  readonly allowPlaintext?: boolean;
  readonly listen?: string | undefined;
  readonly advertise?: string | undefined;
}

/** A server's certificate and CAs, and the listeners to notify when they are reloaded. */
export class ServerTls {
  readonly secure: TlsSockets;
  /** The sockets of `--allow-plaintext`, or null without that flag. */
  readonly mixed: MixedSockets | null;
  expiry: Expiry;
  private authorities: readonly string[];
  private readonly renewalListeners: ((certificate: Certificate) => void | Promise<void>)[] = [];
  private lastReload: Promise<unknown> = Promise.resolve();

  private constructor(private readonly flags: ServerTlsFlags, public certificate: Certificate) {
    const certificateAuthorities = this.authorities = authoritiesOf(flags);
    this.secure = new TlsSockets({ certificateAuthorities, certificate });
    this.mixed = flags.allowPlaintext ? new MixedSockets(this.secure, certificate) : null;
    this.expiry = expiryOf(certificate, certificateAuthorities);
  }

  /** Returns null if no TLS flag is given. Throws `usage` if the certificate cannot be used. */
  static from(flags: ServerTlsFlags): ServerTls | null {
    const { tlsCert, tlsKey, tlsCa, allowPlaintext = false } = flags;
    const isPlain = tlsCert === undefined && tlsKey === undefined && tlsCa === undefined;
    return isPlain && !allowPlaintext ? null : new ServerTls(flags, readCertificate(flags));
  }

  get sockets(): Sockets {
    return this.mixed ?? this.secure;
  }

  /** The files that a reload reads. */
  get files(): string[] {
    const { tlsCert, tlsKey, tlsCa } = this.flags;
    return [tlsCert, tlsKey, tlsCa].filter((path) => path !== undefined);
  }

  /** Calls `use` with the certificate after each reload. */
  onRenewal(use: (certificate: Certificate) => void | Promise<void>): void {
    this.renewalListeners.push(use);
  }

  /**
   * Reloads the certificate, the key and the CAs. If other servers would reject the result, it throws
   * `usage` and changes nothing.
   */
  reload(): Promise<void> {
    // Reloads run in order, so that an earlier one cannot overwrite a later one.
    const reload = this.lastReload.then(() => this.loadFiles());
    this.lastReload = reload.catch(ignoreBecause("its own caller receives the error"));
    return reload;
  }

  private async loadFiles(): Promise<void> {
    const [certificate, authorities] = [readCertificate(this.flags), authoritiesOf(this.flags)];
    const problem = dateProblemOf(certificate, systemClock.wallMs()) ??
      await this.trustProblemOf(certificate, authorities);
    if (problem !== null) {
      const advice = "The server keeps its current certificate and CAs";
      throw new TrilogError("usage", `Cannot use ${this.flags.tlsCert}: ${problem}. ${advice}`);
    }
    this.secure.trust(authorities);
    // A renewal closes the port for a moment, which a change of the CAs alone does not need.
    if (certificate.cert !== this.certificate.cert) await this.secure.renew(certificate);
    this.mixed?.renew(certificate);
    this.certificate = certificate;
    this.authorities = authorities;
    this.expiry = expiryOf(certificate, authorities);
    for (const use of this.renewalListeners) await use(certificate);
  }

  /** The host is required only if the current certificate has it, since others may use another name. */
  private async trustProblemOf(
    certificate: Certificate,
    authorities: readonly string[],
  ): Promise<string | null> {
    const { listen, advertise = listen } = this.flags;
    const rejection = await verifyCertificate(certificate, authorities, advertise);
    // The verifier checks the name last.
    if (rejection?.kind !== "name") return rejection?.reason ?? null;
    if (advertise === undefined) return null;
    const current = await verifyCertificate(this.certificate, this.authorities, advertise);
    if (current?.kind === "name") return null;
    return `it does not name the host ${parseAddress(advertise).hostname}`;
  }
}

function readCertificate(flags: TlsFlags): Certificate {
  const { tlsCert, tlsKey, insecure = false } = flags;
  if (tlsCert === undefined || tlsKey === undefined) {
    const isOnlyCa = tlsCert === undefined && tlsKey === undefined && flags.tlsCa !== undefined;
    const advice = isOnlyCa ? ". To run without TLS, unset TRILOG_TLS_CA and omit --tls-ca" : "";
    const reason = `--tls-cert and --tls-key are both needed${advice}`;
    throw new TrilogError("usage", `Cannot serve TLS: ${reason}`);
  }
  const certificate = { cert: readPem(tlsCert, "certificate"), key: readPem(tlsKey, "key") };
  if (!insecure) refuseReadable(tlsKey, "key");
  checkCertificate(certificate);
  if (isMarkedAsAuthority(certificate)) {
    const reason = "it is a CA's certificate, which clients do not accept from a server. Create " +
      "one with `trilog tls init`, or add `-addext basicConstraints=CA:FALSE` to `openssl req -x509`";
    throw new TrilogError("usage", `Cannot use ${tlsCert}: ${reason}`);
  }
  return certificate;
}
