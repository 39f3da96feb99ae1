// This module is the page of a bank or key-value node. It shows a diagnosis of the node's Raft
// group (the findings), and that group's internal state. A key-value node also shows its keys.

import { html, useEffect } from "./preact.js";
import { needsSignIn } from "./session.js";
import { callApi, markLive, store } from "./store.js";
import { Waiting } from "./shared/components.js";
import { useResponse } from "./shared/requests.js";
import { Banner, SignIn, SignOut, startPage, ThemeButton } from "./shared/frame.js";
import { Findings } from "./cluster/findings.js";
import { Keys } from "./keys/keys.js";
import { Raft } from "./cluster/raft.js";

const POLL_INTERVAL_MS = 1_000;

const PATH = "/dashboard/group_state";

/** This page has no event stream, so its polls show that the node answers. */
async function read() {
  const response = await callApi(PATH);
  store.by = response.node;
  markLive();
  return response;
}

function App() {
  const { answer: response, failure } = useResponse(needsSignIn() ? null : PATH, POLL_INTERVAL_MS, {
    read,
    isRecording: true,
  });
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
    <${Banner}>Other nodes serve the same page if they were started with --http.<//>
    <main class=${store.link} tabindex="-1">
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

await startPage(App);
