// This module is the page of a bank or key-value node. It shows a diagnosis of the node's Raft
// group (the findings), and that group's internal state. A key-value node also shows its keys.

import { html, render, useEffect } from "./preact.js";
import { bindToSession, needsSignIn } from "./session.js";
import { Waiting } from "./shared/components.js";
import { useResponse } from "./shared/requests.js";
import { SignIn, SignOut, ThemeButton } from "./shared/frame.js";
import { Findings } from "./cluster/findings.js";
import { Keys } from "./keys/keys.js";
import { Raft } from "./cluster/raft.js";

const POLL_INTERVAL_MS = 1_000;

function App() {
  const { answer: response, failure } = useResponse("/dashboard/group_state", POLL_INTERVAL_MS);
  const name = response === null ? "trilog" : `${response.node} · ${response.group}`;
  useEffect(() => {
    document.title = `${name} · trilog`;
  }, [name]);
  return html`
    <header class="top">
      <a class="brand"
        href="./"><img src="dashboard/icon.svg" alt="" width="24" height="24" />${name}</a>
      <span class="push"><${ThemeButton} /><${SignOut} /></span>
    </header>
    ${response !== null && failure !== null && html`
      <div class="banner" role="alert"><strong>${response.node} does not answer.</strong>
        The data below is out of date. This page reconnects automatically. Other nodes serve the
        same page if they were started with --http.</div>
    `}
    <main class=${failure === null ? "live" : "lost"}>
      <h1 class="hidden">Raft group</h1>
      ${needsSignIn()
        ? html`<${SignIn} />`
        : response === null
        ? html`<${Waiting} failure=${failure} text="Loading the nodes' state …" />`
        : html`
          <${Findings} findings=${response.findings} />
          <${Raft} segments=${[]} subjects=${[
            response.group,
          ]} />
          ${response.group === "kv" && html`<${Keys} />`}
        `}
    </main>
  `;
}

await bindToSession();
render(html`<${App} />`, document.getElementById("app"));
