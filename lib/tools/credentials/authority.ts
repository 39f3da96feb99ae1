/** A private authority for the certificates of a small cluster, as files in one directory. */

import * as x509 from "@peculiar/x509";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { hexOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { randomBytes } from "../../base/system_random.ts";
import { refuseForeignDirectory, refuseReadable } from "./secrets.ts";
import type { Invocation } from "../cli/command.ts";
import { printLines } from "../cli/terminal.ts";
import { readPem } from "./tls_files.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const DAY_MS = 24 * 3_600_000;
/** Clocks of other machines may be behind this one. */
const EARLIER_MS = DAY_MS;
const AUTHORITY_DAYS = 3_650;
const SERIAL_BYTES = 16;

interface Authority {
  readonly certificate: x509.X509Certificate;
  readonly key: CryptoKey;
}

/** Names under which tools on a server's own machine reach it. */
const OWN_NAMES = ["localhost", "127.0.0.1", "::1"];

/**
 * The authority in a directory: `ca.pem` and `ca.key`, made where both are missing. Throws `usage`
 * where one of them is, and where others may read the key or put an authority of their own there.
 */
export async function openAuthority(directory: string): Promise<Authority> {
  const [certificatePath, keyPath] = [join(directory, "ca.pem"), join(directory, "ca.key")];
  refuseForeignDirectory(directory, {}, "certificate");
  Deno.mkdirSync(directory, { recursive: true, mode: 0o700 });
  const missing = [certificatePath, keyPath].filter((path) => !existsSync(path));
  if (missing.length === 2) return await makeAuthority(certificatePath, keyPath);
  if (missing.length === 1) {
    // A new one would sign what no server trusts, or take the place of a key that is still needed.
    const state = `${missing[0]} is missing; put it back, or name an empty directory`;
    throw new TrilogError("usage", `Cannot use authority: ${state}`);
  }
  refuseReadable(keyPath, "key");
  const keyText = readPem(keyPath, "key");
  const certificateText = readPem(certificatePath, "certificate");
  try {
    const [key] = x509.PemConverter.decode(keyText);
    return {
      certificate: new x509.X509Certificate(certificateText),
      key: await crypto.subtle.importKey("pkcs8", key, ALGORITHM, false, ["sign"]),
    };
  } catch (thrown) {
    const state = "a key of P-256 in PKCS #8 and its certificate are needed";
    const message = `Cannot use authority in ${directory}: ${state}; name an empty directory`;
    throw new TrilogError("usage", message, { cause: thrown });
  }
}

async function makeAuthority(certificatePath: string, keyPath: string): Promise<Authority> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...common(AUTHORITY_DAYS),
    name: "CN=trilog authority",
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  await writeKey(keyPath, keys.privateKey);
  Deno.writeTextFileSync(certificatePath, `${certificate.toString("pem")}\n`, { createNew: true });
  return { certificate, key: keys.privateKey };
}

/**
 * Makes the certificate of one server, for `host` (a name or an IP address) and for the names of
 * its own machine. Returns the paths of certificate and key.
 */
export async function issue(
  directory: string,
  authority: Authority,
  host: string,
  days: number,
): Promise<{ cert: string; key: string }> {
  const file = join(directory, host.replaceAll(":", "-"));
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const names = [...new Set([host, ...OWN_NAMES])].map((value) => {
    return { type: isAddress(value) ? "ip" : "dns", value } as const;
  });
  const certificate = await x509.X509CertificateGenerator.create({
    ...common(days),
    subject: `CN=${host}`,
    issuer: authority.certificate.subject,
    publicKey: keys.publicKey,
    signingKey: authority.key,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      new x509.SubjectAlternativeNameExtension(names),
      await x509.AuthorityKeyIdentifierExtension.create(authority.certificate),
    ],
  });
  await writeKey(`${file}.key`, keys.privateKey);
  Deno.writeTextFileSync(`${file}.pem`, `${certificate.toString("pem")}\n`);
  return { cert: `${file}.pem`, key: `${file}.key` };
}

/** Whether a host's name is an IP address. Throws `usage` for what is no host. */
function isAddress(host: string): boolean {
  if (/^[0-9.]+$/.test(host) || /^[0-9a-fA-F:]*:[0-9a-fA-F:.]*$/.test(host)) return true;
  if (/^(?:\*\.)?[a-zA-Z0-9.-]+$/.test(host)) return false;
  throw new TrilogError("usage", `Cannot make certificate for "${host}": it is no name of a host`);
}

function common(days: number) {
  const nowMs = Date.now();
  return {
    serialNumber: `01${hexOf(randomBytes(SERIAL_BYTES))}`,
    notBefore: new Date(nowMs - EARLIER_MS),
    // The last second counts.
    notAfter: new Date(nowMs + days * DAY_MS - 1_000),
    signingAlgorithm: ALGORITHM,
  };
}

/** Replaces a key as a whole: a server that reads it meanwhile gets one or the other. */
async function writeKey(path: string, key: CryptoKey): Promise<void> {
  const pem = x509.PemConverter.encode(await crypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY");
  Deno.writeTextFileSync(`${path}.tmp`, `${pem}\n`, { createNew: true, mode: 0o600 });
  Deno.renameSync(`${path}.tmp`, path);
}

/** Makes the certificates of a small cluster, and prints their files. */
export async function initTls(
  { args: { dir, hosts }, flags, json, terminal }: Invocation<
    { readonly days: number },
    { readonly dir: string; readonly hosts: readonly string[] }
  >,
): Promise<number> {
  const authority = await openAuthority(dir);
  const lines: string[] = [];
  for (const host of hosts.length === 0 ? ["localhost"] : hosts) {
    const { cert, key } = await issue(dir, authority, host, flags.days);
    lines.push(json ? JSON.stringify({ host, cert, key }) : `${host}: ${cert}, ${key}`);
  }
  await printLines(terminal, lines);
  return 0;
}
