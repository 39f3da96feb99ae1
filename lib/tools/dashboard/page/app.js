// The frame of all views: navigation, the banner when the server is gone, and the token.

import { html, render, useEffect, useState } from "./preact.js";
import { connect, entriesOf, store, useStore } from "./store.js";
import { ago, Note, time } from "./parts.js";
import { SignIn, ThemeButton } from "./frame.js";
import { Overview } from "./overview.js";
import { Topics } from "./topics.js";
import { Groups } from "./groups.js";
import { Raft } from "./raft.js";
import { History } from "./history.js";
import { Operations } from "./operations.js";
import { Server } from "./server.js";

const VIEWS = {
  "": { title: "Overview", View: Overview },
  history: { title: "History", View: History },
  topics: { title: "Topics", View: Topics },
  groups: { title: "Groups", View: Groups },
  raft: { title: "Raft", View: Raft },
  operations: { title: "Operations", View: Operations },
  servers: { title: "Server", View: Server, within: "" },
};

/** A part of an address; one that was cut or mistyped stays as it is. */
function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function useRoute() {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = () => setHash(location.hash);
    addEventListener("hashchange", changed);
    return () => removeEventListener("hashchange", changed);
  }, []);
  const [name = "", ...rest] = hash.replace(/^#\/?/, "").split("/").map(decoded);
  return { name: name in VIEWS ? name : "", rest };
}

function Source() {
  const cluster = store.entries.get("cluster");
  if (store.link === "loading" || cluster === undefined) return null;
  const atMs = store.newsMs + store.offsetMs;
  return html`<span class="small soft">said by ${cluster.source}, ${time(atMs)}</span>`;
}

function Banner() {
  if (store.link !== "lost") return null;
  const since = ago(store.newsMs + store.offsetMs);
  const others = entriesOf("server").filter(({ id, page }) => page && id !== store.by);
  const links = others.map(({ id, page }) =>
    html`${" "}<a key=${id} href=${`${location.protocol}//${page}/${location.hash}`}>${id}</a>`
  );
  return html`
    <div class="banner"
      role="alert"><strong>Manager ${store.by ??
        ""} does not answer.</strong> All below is as it was ${since}. This page connects again by itself.${links
            .length > 0 && html`${" "}The same page is at${links}.`}</div>
  `;
}

function App() {
  useStore();
  const { name, rest } = useRoute();
  const { title, View } = VIEWS[name];
  useEffect(() => {
    document.title = `${title} · trilog`;
  }, [title]);
  const isLoading = store.link === "loading";
  return html`
    <header class="top">
          <a class="brand" href="#/"><img src="/dashboard/icon.svg" alt="" width="24" height="24" />trilog</a>
          <nav aria-label="Views">${Object.entries(VIEWS).filter(([, view]) =>
            view.within === undefined
          ).map(([key, view]) =>
            html`<a href=${`#/${key}`} aria-current=${
              key === (VIEWS[name].within ?? name) ? "page" : undefined
            }>${view.title}</a>`
          )}</nav>
          <span class="push"><${Source} /></span><${ThemeButton} />
        </header>
    <${Banner} />
    <main class=${store.link}>
          <h1 class="hidden">${title}</h1>
          ${store.needsToken
            ? html`<${SignIn} />`
            : isLoading
            ? html`<${Note} kind="loading">Asking the managers …<//>`
            : html`<${View} rest=${rest} />`}</main>
  `;
}

connect();
render(html`<${App} />`, document.getElementById("app"));
