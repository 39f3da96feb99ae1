/**
 * These tests run the binary under the conditions of a container, using kernel namespaces instead
 * of a container engine. It runs as another user and as process 1, with a read-only root and a
 * temporary directory that does not allow execution.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import {
  assertFails,
  eventually,
  type Harness,
  ROOT,
  type RunningProcess,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { isSelfExtracting } from "../../../tools/harness/forms.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

const unshare = findProgram("unshare (as root)", ["unshare"], ["-m", "-p", "-f", "true"]);
const inContainer = skippedIf(unshare === null);
const tini = findProgram("tini");
const withInit = skippedIf(unshare === null || tini === null);
const USER = 1_234;

/**
 * A script that turns the directory $1 into a container's root and runs the remaining arguments
 * there as process 1.
 */
const CONTAINER = `
root=$1; shift
mount --rbind / "$root/root" && mount -o remount,ro,bind "$root/root" || exit
mount -t tmpfs -o noexec tmpfs "$root/root/tmp" || exit
mkdir -p "$root/root$root" && mount --bind "$root" "$root/root$root" || exit
mount -o remount,ro,bind "$root/root$root" || exit
mount --bind "$root/data" "$root/root$root/data" || exit
mount -t proc proc "$root/root/proc" || exit
exec env -i PATH=/usr/bin:/bin XDG_CACHE_HOME="$root/lib" XDG_STATE_HOME="$root/data" \\
  "$(command -v chroot || echo /usr/sbin/chroot)" --userspec=${USER}:${USER} "$root/root" "$@"
`;

/** Sends a signal to process 1 of the namespace that `unshare` created, if it is still running. */
function signalChild({ pid, exited }: RunningProcess, signal: Deno.Signal): void {
  if (exited) return;
  const children = Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`);
  for (const child of children.split(" ").filter(Boolean)) Deno.kill(Number(child), signal);
}

/** Installs the binary as the Containerfile does, in a directory that tests can use as the root. */
async function installed(harness: Harness): Promise<{ root: string; trilog: string }> {
  const root = harness.temporaryDirectory();
  const trilog = join(root, "trilog");
  Deno.copyFileSync(harness.binary, trilog);
  for (const name of ["root", "lib", "lib/trilog", "data"]) Deno.mkdirSync(join(root, name));
  for (const [path, mode] of [[root, 0o755], [join(root, "data"), 0o1777]] as const) {
    Deno.chmodSync(path, mode);
  }
  const script = `XDG_CACHE_HOME=${root}/lib ${trilog} --version && chmod -R a+rX ${root}/lib`;
  assertEquals(await harness.startCommand("sh", "-c", script).status(), 0);
  return { root, trilog };
}

inContainer.test("any user can run the container on a read-only root, and SIGTERM stops its process 1", async (harness) => {
  const { root, trilog } = await installed(harness);
  const stops: (() => void)[] = [];
  using _ = { [Symbol.dispose]: () => stops.forEach((stop) => stop()) };
  const start = (...words: string[]) => {
    const flags = ["-m", "-p", "-f", "sh", "-c", CONTAINER, "sh", root];
    const process = harness.startCommand(unshare!, ...flags, trilog, ...words);
    stops.push(() => signalChild(process, "SIGKILL"));
    return process;
  };
  const address = "127.0.0.1:0";
  const server = start("server", "--listen", address, "--data", join(root, "data", "own"));
  const { text } = await server.line("stderr", /^listening on /);
  assertEquals(Deno.statSync(join(root, "data", "own", "broker")).uid, USER);
  const bootstrap = ["--bootstrap", text.slice("listening on ".length)];
  const client = start("cluster", "status", "--watch", "--json", ...bootstrap);
  await client.line("stdout", /^\{/);
  signalChild(client, "SIGTERM");
  assertEquals(await client.status(), 143, client.text("stderr"));
  signalChild(server, "SIGTERM");
  assertEquals(await server.status(), 0, server.text("stderr"));
});

withInit.test("the image's entry point reaps the orphans of jobs, and passes SIGTERM on", async (harness) => {
  const image = Deno.readTextFileSync(join(ROOT, "deploy", "Containerfile"));
  const entryPoint: string[] = JSON.parse(/^ENTRYPOINT (.*)$/m.exec(image)![1]);
  const server = harness.start(
    "server",
    "--listen",
    "127.0.0.1:0",
    "--data",
    harness.temporaryDirectory(),
  );
  const { text } = await server.line("stderr", /^listening on /);
  const bootstrap = ["--bootstrap", text.slice("listening on ".length)];
  await eventually("a topic", () => harness.runOk(["topic", "create", "jobs", ...bootstrap]));
  await harness.runOk(["produce", "jobs", ...bootstrap], "one\n");
  // The job leaves an orphan process and waits until it is reaped. A zombie would stay in /proc.
  const job = "orphan=$(sleep 0.1 >/dev/null & echo $!); " +
    "while [ -e /proc/$orphan ]; do sleep 0.1; done; echo reaped";
  const worker = harness.startCommand(
    unshare!,
    ...["-p", "-f", "--mount-proc", "--kill-child"],
    ...entryPoint.map((word) => word === "trilog" ? harness.binary : word),
    ...["work", "jobs", "--group", "g", ...bootstrap, "--", "sh", "-c", job],
  );
  await worker.line("stdout", /^reaped$/);
  signalChild(worker, "SIGTERM");
  assertEquals(await worker.status(), 143, worker.text("stderr"));
});

inContainer.test("a directory that does not allow execution is skipped, and the binary unpacks into another", async (harness) => {
  const root = harness.temporaryDirectory();
  const home = join(root, "home");
  Deno.mkdirSync(home);
  const script = `mount -t tmpfs -o noexec tmpfs ${home} && "$0" --version; status=$?
        du -sk ${home} | cut -f 1; exit $status`;
  const run = async (...settings: string[]) => {
    const words = ["-m", "env", "-u", "XDG_CACHE_HOME", `TMPDIR=${root}`, ...settings];
    const ended = await harness.runWith(unshare!, [...words, "sh", "-c", script, harness.binary]);
    const [kibibytes, version] = ended.stdout.trimEnd().split("\n").toReversed();
    assertEquals(Number(kibibytes) < 100, true, `${kibibytes} KiB were left there`);
    return { ...ended, version };
  };
  const elsewhere = await run(`HOME=${home}`);
  assertEquals([elsewhere.code, elsewhere.stderr], [0, ""]);
  assertStringIncludes(elsewhere.version, "trilog ");
  const chosen = await run(`XDG_CACHE_HOME=${home}`);
  if (isSelfExtracting(harness.binary)) {
    assertFails(chosen, 1, `${home}/trilog: programs may not run there (noexec)`);
  } else assertEquals([chosen.code, chosen.stderr], [0, ""]);
});
