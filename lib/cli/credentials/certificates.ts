/** This module reads the dates and issuers of certificates, and tries a certificate before its use. */

import { X509Certificate } from "node:crypto";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { certificateBlocksIn } from "../../base/text/pem_blocks.ts";
import { type Certificate, TlsSockets } from "../../consensus/net/tls/tls.ts";
import { type Rejection, rejectionOf } from "../../base/tls_rejection.ts";

/** The times at which clients stop accepting a server's certificate. */
export interface Expiry {
  readonly certificateMs: number;
  /** The earliest expiry of the CAs that vouch for the certificate, or null if none is known. */
  readonly authorityMs: number | null;
}

/**
 * Other CAs than those of the certificate are ignored. The system's list always has some that are
 * about to expire, and so has a CA file during a change of CA.
 */
export function expiryOf({ cert }: Certificate, authorities: readonly string[]): Expiry {
  const [own, ...intermediates] = certificatesIn([cert]);
  const trusted = certificatesIn(authorities);
  const issuers: X509Certificate[] = [];
  for (let current: X509Certificate | undefined = own; current !== undefined;) {
    const anchor: X509Certificate | undefined = issuerOf(current, trusted);
    const issuer: X509Certificate | undefined = anchor ??
      issuerOf(current, intermediates.filter((one) => !issuers.includes(one)));
    if (issuer !== undefined) issuers.push(issuer);
    current = anchor === undefined ? issuer : undefined;
  }
  // A self-signed certificate is its own CA.
  const ends = issuers.filter((issuer) => issuer.fingerprint256 !== own.fingerprint256).map(endOf);
  return { certificateMs: endOf(own), authorityMs: ends.length === 0 ? null : Math.min(...ends) };
}

/** Returns why a certificate is not valid at this time, or null if it is. */
export function dateProblemOf({ cert }: Certificate, nowMs: number): string | null {
  const [own] = certificatesIn([cert]);
  const [startMs, endMs] = [Date.parse(own.validFrom), endOf(own)];
  if (nowMs > endMs) return `it expired at ${new Date(endMs).toISOString()}`;
  return nowMs < startMs ? `it is not valid before ${new Date(startMs).toISOString()}` : null;
}

/** Returns whether a server's own certificate is marked as that of a CA, which Deno's clients refuse. */
export function isMarkedAsAuthority({ cert }: Certificate): boolean {
  return certificatesIn([cert]).at(0)?.ca === true;
}

/**
 * Returns why a client that trusts `authorities` and dials `address` would reject a certificate, or
 * null if it would not. A handshake on loopback asks the same verifier that other servers use.
 */
export async function verifyCertificate(
  certificate: Certificate,
  authorities: readonly string[],
  address?: string,
): Promise<Rejection | null> {
  const sockets = new TlsSockets({ certificateAuthorities: authorities, certificate });
  const listener = sockets.listen("127.0.0.1:0");
  const accepted = listener.accept().then(async (socket) => {
    await socket.read(new Uint8Array(1)).finally(() => socket.close());
  }).catch(ignoreBecause("the connecting side reports it"));
  try {
    (await sockets.connect(listener.address, undefined, address)).close();
    return null;
  } catch (thrown) {
    return rejectionOf(thrown);
  } finally {
    listener.close();
    await accepted;
  }
}

/** Returns the issuer that is valid longest, because a CA may be reissued with the same key. */
function issuerOf(subject: X509Certificate, candidates: readonly X509Certificate[]) {
  const hasSigned = (candidate: X509Certificate) => {
    try {
      return subject.issuer === candidate.subject && subject.verify(candidate.publicKey);
    } catch {
      // The runtime does not support this type of key, so the name has to suffice.
      return true;
    }
  };
  return candidates.filter(hasSigned).sort((left, right) => endOf(right) - endOf(left)).at(0);
}

function endOf(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo);
}

/** Skips what cannot be parsed, because the system's list of CAs may have such entries. */
function certificatesIn(texts: readonly string[]): X509Certificate[] {
  return certificateBlocksIn(texts.join("\n")).flatMap((block) => {
    try {
      return [new X509Certificate(block)];
    } catch {
      return [];
    }
  });
}
