/**
 * This script (`deno task suite node-frameworks`) runs the files of docs/client-library.md
 * under Next.js, Vite and NestJS, with the installed package. Like a page, they have no outside
 * network.
 */

import { clientArchive } from "../../../tools/harness/npm_project.ts";
import { withHarness } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { projectWith } from "../bridges/project.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";
import { runScript } from "./run.ts";
import { scriptOf } from "./script.ts";

const PACKAGES = ["next@16.5.3", "react@19.3.1", "react-dom@19.3.1", "vite@8.4.6"];
const NEST_PACKAGES = [
  ...["common", "core", "platform-express"].map((name) => `@nestjs/${name}@12.9.0`),
  ...["reflect-metadata@0.2.2", "rxjs@7.8.2", "typescript@7.1.2", "@types/node@26"],
];
/** The service that the page's provider injects. It is slow, so that a stop finds a running job. */
const NEST_MAILER = `
import { setTimeout as sleep } from "node:timers/promises";
import { Injectable } from "@nestjs/common";
@Injectable()
export class Mailer {
  send(to: string) {
    console.log("sending to " + to);
    return sleep(2_000, "sent to " + to);
  }
}`;
const NEST_APPLICATION = `
import { Body, Controller, Module, Post } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { MailService } from "./mail.service.js";
import { Mailer } from "./mailer.js";
@Controller("mail")
class MailController {
  constructor(private readonly mail: MailService) {}
  @Post()
  async add(@Body("to") to: string) {
    return (await this.mail.queue.add({ to })).address;
  }
}
@Module({ controllers: [MailController], providers: [Mailer, MailService] })
class AppModule {}
const app = await NestFactory.create(AppModule);
app.enableShutdownHooks();
await app.listen(3000, "127.0.0.1");`;
const VITE_CONFIGURATION = `
import { json } from "node:stream/consumers";
export default { appType: "custom", plugins: [{ name: "mail", configureServer(vite) {
  vite.middlewares.use("/mail", async (request, response) => {
    const { POST } = await vite.ssrLoadModule("/app/mail/route.js");
    response.end(await (await POST(Response.json(await json(request)))).text());
  });
} }] };`;
/** Next.js would otherwise look for updates. */
const OFFLINE = `globalThis.fetch = () => Promise.reject(new Error("offline"));`;
const PRELUDE = `
export PATH="$PWD/node_modules/.bin:$PATH" NEXT_TELEMETRY_DISABLED=1
export NEXT_IGNORE_INCORRECT_LOCKFILE=1 NODE_OPTIONS="--require $PWD/offline.cjs"
post() { curl -sf 127.0.0.1:3000/mail -H 'content-type: application/json' -d '{"to":"ann"}'; }
answers() { address=$(post) && trilog job wait mail "$address" | grep "$1 to ann"; }
edit() { sleep 1; sed -i -E "s/[a-z]+ to /$1 to /" embedded.mjs; eventually answers "$1"; }
warnings() { printed 3000 | grep -c "An earlier worker of mail" || true; }`;
const SERVER = `terminal "trilog server --data $HOME/data"`;

/** The route imports the worker, so that each edit reloads it. */
function editsUnder(command: string): string[] {
  return [
    `rm instrumentation.js; echo 'import "../../embedded.mjs";' >> app/mail/route.js`,
    `${SERVER}; terminal '${command} 127.0.0.1 --port 3000'; eventually answers sent`,
    "edit mailed; edit posted",
    "for _job in 1 2 3 4 5 6; do answers posted; done",
    'test "$(warnings)" = 0',
    "sleep 1; sed -i '/stop()/d; s/posted/shipped/' embedded.mjs",
    `eventually 'post && test "$(warnings)" != 0'`,
  ];
}

const CASES = {
  "Vite runs edited handlers, or warns": editsUnder("vite --host"),
  "next dev runs edited handlers, or warns": editsUnder("next dev --hostname"),
  "Next.js builds without a server, and then runs a job": [
    `echo 'import "./first-page.mjs";' >> app/mail/route.js`,
    "next build",
    `${SERVER}; terminal 'next start --hostname 127.0.0.1 --port 3000'`,
    "eventually answers sent",
  ],
  "NestJS runs a job, and finishes a running one at SIGTERM": [
    "tsc --ignoreConfig --strict --skipLibCheck --module nodenext --types node " +
    "--experimentalDecorators --emitDecoratorMetadata --outDir nest main.ts",
    `${SERVER}; terminal 'node nest/main.js'; eventually answers sent`,
    `post > address; eventually '[ $(printed nest/main | grep -c sending) = 2 ]'`,
    "_signal TERM nest/main",
    `trilog job wait mail "$(cat address)" | grep "sent to ann"`,
  ],
};

function filesOf(page: string): [string, string][] {
  return partsOf(readPage(page)).flatMap((part) =>
    part.kind === "block" && part.annotations.file ? [[part.annotations.file, part.text]] : []
  );
}

const npm = findProgram("npm");
if (npm === null) throw new Error("Cannot run the suite: it needs npm");
await withHarness(async (harness) => {
  const library = `trilog@file:${await clientArchive(harness)}`;
  const project = await projectWith(harness, npm, "module", library, ...PACKAGES, ...NEST_PACKAGES);
  const [[, firstModule]] = filesOf("docs/jobs/README.md");
  const files = [
    ...filesOf("docs/client-library.md"),
    ["offline.cjs", OFFLINE],
    ["mailer.ts", NEST_MAILER],
    ["main.ts", NEST_APPLICATION],
    ["vite.config.js", VITE_CONFIGURATION],
    ["app/mail/first-page.mjs", firstModule.replace(/<.*>/, "")],
  ];
  Deno.mkdirSync(`${project}/app/mail`, { recursive: true });
  for (const [name, steps] of Object.entries(CASES)) {
    for (const [path, text] of files) Deno.writeTextFileSync(`${project}/${path}`, text);
    const script = scriptOf(steps.map((step) => `<!-- run: ${step} -->\n`).join("\n"));
    const failure = await runScript(`cd '${project}'${PRELUDE}\n${script}`);
    console.log(`${name}: ${failure ?? "ok"}`);
    if (failure !== null) Deno.exitCode = 1;
  }
});
