/** Node.js verifies certificates with OpenSSL, whose rules for a CA file differ from Deno's. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { clientArchive, runOk } from "../../../tools/harness/npm_project.ts";
import { startServer } from "../../../tools/harness/one_server.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { addProgram, projectWith } from "../bridges/project.ts";

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));
const openssl = findProgram("openssl", ["openssl"], ["version"]);

const REQUEST = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2";
const SERVER = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
const CERTIFICATES = {
  root: "",
  other: "",
  middle: "-CA root.pem -CAkey root.key",
  server: `-CA middle.pem -CAkey middle.key ${SERVER}`,
};

skippedIf(!npm || !node || !openssl).test(
  "in Node.js, TRILOG_TLS_CA may name a root, an intermediate or an edited file, but no other CA",
  async (harness) => {
    const project = await projectWith(harness, npm!, "module", await clientArchive(harness));
    for (const [name, flags] of Object.entries(CERTIFICATES)) {
      const words = `${REQUEST} -subj /CN=${name} -keyout ${name}.key -out ${name}.pem ${flags}`;
      await runOk(harness, project, openssl!, ...words.trim().split(" "));
    }
    const path = (name: string) => join(project, name);
    const text = (name: string) => Deno.readTextFileSync(path(name));
    Deno.writeTextFileSync(path("chain.pem"), text("server.pem") + text("middle.pem"));
    const edited = `# Z\xFCrich, in Latin-1\n${text("root.pem")}`.replaceAll("\n", "\r\n  ");
    Deno.writeFileSync(path("edited.pem"), Uint8Array.from(edited, (one) => one.charCodeAt(0)));
    const address = await startServer(
      harness,
      ...["--tls-cert", path("chain.pem"), "--tls-key", path("server.key")],
      ...["--tls-ca", path("middle.pem")],
    );
    addProgram(project, "authorities_program.js");
    const files = ["root.pem", "middle.pem", "edited.pem", "other.pem"];
    const printed = await runOk(
      harness,
      project,
      node!,
      "authorities_program.js",
      address,
      ...files,
    );
    assertEquals(JSON.parse(printed), ["trusted", "trusted", "trusted", "rejected"]);
  },
);
