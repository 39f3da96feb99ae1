/** These tests check how a server reloads its TLS files, and its mode with `--allow-plaintext`. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { TrilogError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { ServerTls } from "../../lib/cli/credentials/server_tls.ts";
import { tlsMetrics } from "../../lib/cli/server/deno_tls_reports.ts";
import { issueCertificate, openAuthority } from "../../lib/cli/tls/certificate_authority.ts";
import type { Sockets } from "../../lib/consensus/net/socket.ts";
import { tcpSockets } from "../../lib/consensus/net/tcp.ts";
import { TlsSockets } from "../../lib/consensus/net/tls/tls.ts";
import { text } from "../../lib/gateways/http/message.ts";
import { HttpService } from "../../lib/server/http_service.ts";
import { until } from "../consensus/net/helpers.ts";
import { temporaryDirectory } from "../support/surroundings.ts";

const DAY_MS = 86_400_000;
const root = temporaryDirectory();
let servers = 0;

/** Writes a server's files. The CAs are named by their directories. */
async function install(flags, { signer = "old", trusted = ["old"], host = "a.test", days = 30 }) {
  const directory = join(root, signer);
  const { cert, key } = await issueCertificate(
    directory,
    await openAuthority(directory),
    host,
    days,
  );
  Deno.renameSync(cert, flags.tlsCert);
  Deno.renameSync(key, flags.tlsKey);
  for (const name of trusted) await openAuthority(join(root, name));
  const authorities = trusted.map((name) => Deno.readTextFileSync(join(root, name, "ca.pem")));
  Deno.writeTextFileSync(flags.tlsCa, authorities.join(""));
}

async function server(files = {}, allowPlaintext = false) {
  const base = join(root, `server-${servers += 1}`);
  const flags = { tlsCert: `${base}.pem`, tlsKey: `${base}.key`, tlsCa: `${base}.ca` };
  await install(flags, files);
  const tls = ServerTls.from({ ...flags, advertise: "a.test:1", allowPlaintext })!;
  return { tls, reload: (files) => install(flags, files).then(() => tls.reload()) };
}

/** Answers the first byte of each connection with 1 if it uses TLS. A TLS record gets no answer. */
function listening(sockets: Sockets) {
  const listener = sockets.listen("127.0.0.1:0");
  const answer = async (socket) => {
    const request = new Uint8Array(1_024);
    await socket.read(request);
    if (request[0] === 0) await socket.write(Uint8Array.of(Number(socket.encrypted)));
  };
  (async () => {
    for (;;) {
      const socket = await listener.accept();
      answer(socket).catch(() => {}).finally(() => socket.close());
    }
  })().catch(() => {});
  return { address: listener.address, [Symbol.dispose]: () => listener.close() };
}

async function usesTls(sockets: Sockets, { address }): Promise<boolean> {
  const socket = await sockets.connect(address);
  const bytes = new Uint8Array(1);
  await socket.write(bytes);
  assertEquals(await socket.read(bytes).finally(() => socket.close()), 1);
  return bytes[0] === 1;
}

const samplesOf = (tls: ServerTls, name: string) =>
  tlsMetrics(tls).find((family) => family.name === `trilog_tls_${name}`)!.samples;

Deno.test("a reload replaces the CAs, and a rejected certificate is reported until then", async () => {
  const [own, other] = [await server(), await server({ signer: "new", trusted: ["new"] })];
  using port = listening(other.tls.sockets);
  const reasons: string[] = [];
  own.tls.secure.onRejected = (_, reason) => reasons.push(reason);
  for (const _ of [1, 2]) await assertRejects(() => usesTls(own.tls.sockets, port));
  assertEquals(reasons, ["no CA in --tls-ca has signed it"]);
  assertEquals(samplesOf(own.tls, "rejected_certificate").length, 1);
  await own.reload({ trusted: ["old", "new"] });
  assert(await usesTls(own.tls.sockets, port));
  assertEquals(samplesOf(own.tls, "rejected_certificate"), []);
  await own.reload({});
  await assertRejects(() => usesTls(own.tls.sockets, port));
});

Deno.test("a rejection ends when the certificate is corrected, without a new request", async () => {
  const [own, other] = [await server(), await server({ signer: "new", trusted: ["new"] })];
  using port = listening(other.tls.sockets);
  await assertRejects(() => usesTls(own.tls.sockets, port));
  await own.tls.secure.recheckRejections();
  assertEquals(samplesOf(own.tls, "rejected_certificate").length, 1);
  await other.reload({});
  await own.tls.secure.recheckRejections();
  assertEquals(samplesOf(own.tls, "rejected_certificate"), []);
});

Deno.test("a reload that would cut the server off is refused, and changes nothing", async () => {
  const { tls, reload } = await server();
  using port = listening(tls.sockets);
  const { certificate, expiry } = tls;
  const refusals = [
    [{ days: -0.5 }, "it expired at"],
    [{ signer: "new" }, "no CA in --tls-ca has signed it"],
    [{ trusted: ["new"] }, "no CA in --tls-ca has signed it"],
    [{ host: "b.test" }, "it does not name the host a.test"],
  ] as const;
  for (const [files, reason] of refusals) {
    await assertRejects(() => reload(files), TrilogError, reason);
    assertEquals([tls.certificate, tls.expiry], [certificate, expiry]);
    assert(await usesTls(tls.sockets, port));
  }
});

Deno.test("a reload judges wildcards as clients do", async () => {
  const flags = {
    tlsCert: join(root, "w.pem"),
    tlsKey: join(root, "w.key"),
    tlsCa: join(root, "w.ca"),
  };
  await install(flags, { host: "a.queue.test" });
  const tls = ServerTls.from({ ...flags, advertise: "a.queue.test:1" })!;
  const reload = (host: string) => install(flags, { host }).then(() => tls.reload());
  await reload("*.queue.test");
  for (const host of ["b.queue.test", "*.other.test", "*.a.queue.test"]) {
    await assertRejects(() => reload(host), TrilogError, "it does not name the host a.queue.test");
  }
});

Deno.test("the metrics give the expiry of the certificate, and of its own CA only", async () => {
  const { tls, reload } = await server({ days: 3 });
  const daysLeft = (name: string) =>
    Math.round(
      samplesOf(tls, `${name}_expires_in_seconds`)[0].value * 1e3 / DAY_MS,
    );
  assertEquals([daysLeft("certificate"), daysLeft("ca")], [3, 3_650]);
  const { now } = Date;
  Date.now = () => now() - 3_645 * DAY_MS;
  await openAuthority(join(root, "aged")).finally(() => Date.now = now);
  await reload({ days: 90, trusted: ["aged", "old"] });
  assertEquals([daysLeft("certificate"), daysLeft("ca")], [90, 3_650]);
  await reload({ days: 90, signer: "aged", trusted: ["old", "aged"] });
  assertEquals(daysLeft("ca"), 5);
});

Deno.test("--allow-plaintext accepts both, and uses TLS wherever the other side has it", async () => {
  const [mixed, strict] = [await server({}, true), await server()];
  const stranger = await server({ signer: "new", trusted: ["new"] }, true);
  using mixedPort = listening(mixed.tls.sockets);
  using strictPort = listening(strict.tls.sockets);
  using plainPort = listening(tcpSockets);
  using strangerPort = listening(stranger.tls.sockets);
  assertEquals(await usesTls(tcpSockets, mixedPort), false);
  assertEquals(await usesTls(strict.tls.sockets, mixedPort), true);
  assertEquals(await usesTls(mixed.tls.sockets, mixedPort), true);
  assertEquals(await usesTls(mixed.tls.sockets, strictPort), true);
  assertEquals(await usesTls(mixed.tls.sockets, plainPort), false);
  await assertRejects(() => usesTls(strict.tls.sockets, plainPort));
  await assertRejects(() => usesTls(mixed.tls.sockets, strangerPort), Error, "certificate");
  await until(() => mixed.tls.mixed!.plaintext.open === 0, "the plain connection is closed");
  assertEquals(samplesOf(mixed.tls, "plaintext_accepted_total")[0].value, 1);
  await mixed.reload({ signer: "new", trusted: ["new"] });
  assertEquals(await usesTls(stranger.tls.sockets, mixedPort), true);
  assertThrows(() => ServerTls.from({ allowPlaintext: true }), TrilogError, "--tls-cert");
});

Deno.test("--allow-plaintext also applies to the separate HTTP address", async () => {
  const { tls } = await server({}, true);
  const bound = Promise.withResolvers<string>();
  const logger = { ...silentLogger, info: (_, { address }) => bound.resolve(address) };
  const service = new HttpService(
    { listen: "127.0.0.1:0", tls, maxConnections: 16, logger, onFatal: bound.reject },
    ({ isEncrypted }) => Promise.resolve(text(String(isEncrypted), "text/plain")),
  );
  const address = await bound.promise;
  const caCerts = [Deno.readTextFileSync(join(root, "old/ca.pem"))];
  using client = Deno.createHttpClient({ caCerts });
  const ask = async (scheme: string) => (await fetch(`${scheme}://${address}/`, { client })).text();
  assertEquals([await ask("http"), await ask("https")], ["false", "true"]);
  await service.stop();
});

Deno.test("a server refuses a CA's certificate as its own, at the start and in a reload", async () => {
  const { tls } = await server();
  const [tlsCert, tlsKey, tlsCa] = tls.files;
  Deno.copyFileSync(join(root, "old", "ca.pem"), tlsCert);
  Deno.copyFileSync(join(root, "old", "ca.key"), tlsKey);
  assertThrows(() => ServerTls.from({ tlsCert, tlsKey, tlsCa }), TrilogError, "CA:FALSE");
  await assertRejects(() => tls.reload(), TrilogError, "CA:FALSE");
});

Deno.test("a client trusts a CA whose text is indented, and has a byte order mark and CRLF", async () => {
  const { tls } = await server({ host: "127.0.0.1" });
  const saved = "\uFEFFca: |\r\n  " +
    Deno.readTextFileSync(tls.files[2]).replaceAll("\n", "\r\n  ");
  using listener = listening(tls.sockets);
  const client = new TlsSockets({ certificateAuthorities: [saved], certificate: null });
  assert(await usesTls(client, listener));
});
