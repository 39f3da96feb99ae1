// This module is the dashboard's application shell: the navigation, the banner for a lost
// connection, and the sign-in form.

import { html, render, useEffect, useState } from "./preact.js";
import { connect, entriesOf, store, useStore } from "./store.js";
import { bindToSession, needsSignIn } from "./session.js";
import { Note } from "./shared/components.js";
import { ago, time } from "./shared/formatters.js";
import { SignIn, SignOut, ThemeButton } from "./shared/frame.js";
import { Overview } from "./cluster/overview.js";
import { Jobs } from "./jobs/jobs.js";
import { Search } from "./search/search.js";
import { Topics } from "./topics/topics.js";
import { Groups } from "./topics/groups.js";
import { Keys } from "./keys/keys.js";
import { Raft } from "./cluster/raft.js";
import { History } from "./history/history.js";
import { Operations } from "./cluster/operations.js";
import { Server } from "./cluster/server.js";

/**
 * The views by the first segment of the URL's hash. A view with `within` has no tab, and highlights
 * the tab of that view instead.
 */
const VIEWS = {
  "": { title: "Overview", View: Overview },
  jobs: { title: "Jobs", View: Jobs },
  search: { title: "Find a job", View: Search, within: "jobs" },
  history: { title: "Cluster history", View: History },
  topics: { title: "Topics", View: Topics },
  groups: { title: "Groups", View: Groups },
  store: { title: "Store", View: Keys },
  raft: { title: "Raft", View: Raft },
  operations: { title: "Operations", View: Operations },
  servers: { title: "Server", View: Server, within: "" },
};

/** Decodes a URL segment. A truncated or mistyped segment is returned unchanged. */
function decodeSegment(part) {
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
  const [, path, query] = /^#?\/?([^?]*)(.*)$/.exec(hash);
  const [name = "", ...segments] = path.split("/").map(decodeSegment);
  return { name: name in VIEWS ? name : "", segments, query: new URLSearchParams(query) };
}

function DataSource() {
  const cluster = store.entries.get("cluster");
  if (store.link === "loading" || cluster === undefined) return null;
  const atMs = store.newsMs + store.offsetMs;
  return html`<span class="small soft">Served by ${cluster.source}, ${time(atMs)}</span>`;
}

function ConnectionBanner() {
  if (store.link !== "lost") return null;
  const since = ago(store.newsMs + store.offsetMs);
  const otherManagers = entriesOf("server").filter(({ id, page }) => page && id !== store.by);
  const links = otherManagers.map(({ id, page }) =>
    html`${" "}<a key=${id} href=${`${location.protocol}//${page}/${location.hash}`}>${id}</a>`
  );
  return html`
    <div class="banner"
      role="alert"><strong>Manager ${store.by ??
        ""} does not answer.</strong> The data below was last updated ${since}. This page reconnects automatically.${links
            .length > 0 && html`${" "}The same page is at${links}.`}</div>
  `;
}

function App() {
  useStore();
  const { name, segments, query } = useRoute();
  const { title, View } = VIEWS[name];
  useEffect(() => {
    document.title = `${title} · trilog`;
  }, [title]);
  const isLoading = store.link === "loading";
  return html`
    <header class="top">
          <a class="brand" href="#/"><img src="dashboard/icon.svg" alt="" width="24" height="24" />trilog</a>
          <nav aria-label="Views">${Object.entries(VIEWS).filter(([, view]) =>
            view.within === undefined
          ).map(([key, view]) =>
            html`<a href=${`#/${key}`} aria-current=${
              key === (VIEWS[name].within ?? name) ? "page" : undefined
            }>${view.title}</a>`
          )}</nav>
          <span class="push"><${DataSource} /></span><${ThemeButton} /><${SignOut} />
        </header>
    <${ConnectionBanner} />
    <main class=${store.link}>
          <h1 class="hidden">${title}</h1>
          ${needsSignIn()
            ? html`<${SignIn} />`
            : isLoading
            ? html`<${Note} kind="loading">Loading the cluster status …<//>`
            : html`<${View} segments=${segments} query=${query} />`}</main>
  `;
}

await bindToSession();
if (!needsSignIn()) connect();
render(html`<${App} />`, document.getElementById("app"));
