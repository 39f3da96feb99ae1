/**
 * This module implements `trilog tls init`. It keeps a private certificate authority (CA) in one
 * directory, and issues certificates for the servers of a small cluster.
 */

// `@peculiar/x509` needs this polyfill before it is loaded.
import "reflect-metadata";
import * as x509 from "@peculiar/x509";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { fileSystem } from "../../base/platform/deno_file_system.ts";
import { hexOf } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { randomBytes } from "../../base/system_random.ts";
import { privateFiles, writeSecretFile } from "../../base/platform/deno_private_files.ts";
import { refuseForeignDirectory, refuseReadable } from "../credentials/secrets.ts";
import type { Invocation } from "../../terminal/command.ts";
import { printLines } from "../../terminal/terminal.ts";
import { readPem } from "../credentials/tls_files.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const DAY_MS = 24 * 3_600_000;
/** Certificates are backdated by this much, because the clocks of other machines may be behind. */
const BACKDATE_MS = DAY_MS;
const CA_VALIDITY_DAYS = 3_650;
const SERIAL_BYTES = 16;

interface CertificateAuthority {
  readonly certificate: x509.X509Certificate;
  readonly key: CryptoKey;
}

/** The host names with which tools reach a server that runs on the same machine. */
const LOCAL_NAMES = ["localhost", "127.0.0.1", "::1"];

/**
 * Opens the CA in a directory, and creates `ca.pem` and `ca.key` if both are missing. Throws
 * `usage` if only one is missing, or if other users could read the key or substitute their own CA.
 */
export async function openAuthority(directory: string): Promise<CertificateAuthority> {
  const [certificatePath, keyPath] = [join(directory, "ca.pem"), join(directory, "ca.key")];
  refuseForeignDirectory(directory, {}, "certificate");
  privateFiles().createDirectory(directory);
  const missing = [certificatePath, keyPath].filter((path) => !existsSync(path));
  if (missing.length === 2) return await makeAuthority(certificatePath, keyPath);
  if (missing.length === 1) {
    // Creating a new CA here would be harmful. No server would trust the new CA's certificates, and
    // the new key could overwrite a key that is still needed.
    const reason = `${missing[0]} is missing; restore it, or use an empty directory`;
    throw new TrilogError("usage", `Cannot use the certificate authority: ${reason}`);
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
    const reason =
      "ca.key must be a P-256 key in PKCS #8 format, and ca.pem must be the certificate for " +
      "that key";
    const message =
      `Cannot use the certificate authority in ${directory}: ${reason}; use an empty directory`;
    throw new TrilogError("usage", message, { cause: thrown });
  }
}

async function makeAuthority(
  certificatePath: string,
  keyPath: string,
): Promise<CertificateAuthority> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...commonFields(CA_VALIDITY_DAYS),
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
 * Issues a server certificate that is valid for `host` (a name or an IP address) and for localhost.
 * Returns the paths of the certificate and the key.
 */
export async function issueCertificate(
  directory: string,
  authority: CertificateAuthority,
  host: string,
  days: number,
): Promise<{ cert: string; key: string }> {
  const file = join(directory, host.replaceAll(":", "-"));
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const names = [...new Set([host, ...LOCAL_NAMES])].map((value) => {
    return { type: isIpAddress(value) ? "ip" : "dns", value } as const;
  });
  const certificate = await x509.X509CertificateGenerator.create({
    ...commonFields(days),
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

/**
 * Returns whether `host` is an IP address. Throws `usage` if it is neither an address nor a host
 * name.
 */
function isIpAddress(host: string): boolean {
  if (/^[0-9.]+$/.test(host) || /^[0-9a-fA-F:]*:[0-9a-fA-F:.]*$/.test(host)) return true;
  if (/^(?:\*\.)?[a-zA-Z0-9.-]+$/.test(host)) return false;
  throw new TrilogError(
    "usage",
    `Cannot create a certificate for "${host}": it is not a valid host name`,
  );
}

function commonFields(days: number) {
  const nowMs = Date.now();
  return {
    serialNumber: `01${hexOf(randomBytes(SERIAL_BYTES))}`,
    notBefore: new Date(nowMs - BACKDATE_MS),
    // In X.509, a certificate is valid up to and including the time `notAfter`, so one second is
    // subtracted.
    notAfter: new Date(nowMs + days * DAY_MS - 1_000),
    signingAlgorithm: ALGORITHM,
  };
}

/**
 * Replaces a key file atomically. A server that reads the file at the same time gets either the old
 * key or the new key.
 */
async function writeKey(path: string, key: CryptoKey): Promise<void> {
  const pem = x509.PemConverter.encode(await crypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY");
  writeSecretFile(`${path}.tmp`, `${pem}\n`);
  fileSystem.rename(`${path}.tmp`, path);
}

/** Issues the certificates of a small cluster, and prints their paths. */
export async function initTls(
  { args: { dir, hosts }, flags, json, terminal }: Invocation<
    { readonly days: number },
    { readonly dir: string; readonly hosts: readonly string[] }
  >,
): Promise<number> {
  const authority = await openAuthority(dir);
  const lines: string[] = [];
  for (const host of hosts.length === 0 ? ["localhost"] : hosts) {
    const { cert, key } = await issueCertificate(dir, authority, host, flags.days);
    lines.push(json ? JSON.stringify({ host, cert, key }) : `${host}: ${cert}, ${key}`);
  }
  await printLines(terminal, lines);
  return 0;
}
