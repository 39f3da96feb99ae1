// The page of a bank's or a store's node: what is wrong, and its Raft group from the inside.

import { html, render, useEffect } from "./preact.js";
import { checkToken, store, useStore } from "./store.js";
import { useAnswer, Waiting } from "./parts.js";
import { SignIn, ThemeButton } from "./frame.js";
import { Findings } from "./findings.js";
import { Raft } from "./raft.js";

const LOOK_MS = 1_000;

function App() {
  useStore();
  const { answer, failure } = useAnswer("/dashboard/group_state", LOOK_MS);
  useEffect(() => {
    if (failure !== null) void checkToken();
  }, [failure]);
  const name = answer === null ? "trilog" : `${answer.node} · ${answer.group}`;
  useEffect(() => {
    document.title = `${name} · trilog`;
  }, [name]);
  return html`
    <header class="top">
      <a class="brand"
        href="/"><img src="/dashboard/icon.svg" alt="" width="24" height="24" />${name}</a>
      <span class="push"><${ThemeButton} /></span>
    </header>
    ${answer !== null && failure !== null && html`
      <div class="banner" role="alert"><strong>${answer.node} does not answer.</strong>
        All below is as it was then. This page connects again by itself; the other nodes serve the
        same page where they have --http.</div>
    `}
    <main class=${failure === null ? "live" : "lost"}>
      <h1 class="hidden">Raft group</h1>
      ${store.needsToken
        ? html`<${SignIn} />`
        : answer === null
        ? html`<${Waiting} failure=${failure} text="Asking the nodes …" />`
        : html`
          <${Findings} findings=${answer.findings} />
          <${Raft} rest=${[]} subjects=${[
            answer.group,
          ]} />
        `}
    </main>
  `;
}

render(html`<${App} />`, document.getElementById("app"));
