/**
 * This module contains the root component of the lab's page. The component owns the player, which
 * controls the playback of a run, and renders the views and controls.
 */

import { Component, type ComponentChildren, html, type VNode } from "./preact.ts";
import { failureHtml } from "../../../verify/failure/view.ts";
import { LANGUAGES } from "../engine/languages.ts";
import { defaultPlanOf, linkText, opensRunning, parseLink } from "../engine/link.ts";
import { MISTAKES } from "../engine/mistakes.ts";
import type { LabEvent } from "../engine/events.ts";
import { browser, type KeyInput, type PageEvent } from "./browser.ts";
import { PlaybackControls, RunForm } from "./controls.ts";
import { Feed } from "./feed.ts";
import { Inspector } from "./inspector.ts";
import { LessonPanel } from "./lesson_panel.ts";
import { Logs } from "./logs.ts";
import { newRun, Player, type Selection, type Track } from "./player.ts";
import { Ring } from "./ring.ts";
import { legend } from "./shapes.ts";

const THEMES = ["auto", "light", "dark"] as const;
const THEME_KEY = "trilog-theme";
/** The elements in which keys are text input and not shortcuts. */
const INPUT_TAGS = ["INPUT", "SELECT"];
/** The interval between frames if the user prefers reduced motion, in milliseconds. */
const REDUCED_MOTION_FRAME_MS = 400;
const COPY_OUTCOME_MS = 3_000;

interface AppState {
  readonly theme: string;
  /** The text that replaces the label of the button Copy link after a click. */
  readonly copyOutcome: string | null;
  /** Whether a narrow window shows all options. */
  readonly more: boolean;
  /** The index of the run that a narrow window shows when there are two. */
  readonly shown: number;
}

export class App extends Component<{ readonly about: () => void }, AppState> {
  override state: AppState = { theme: "auto", copyOutcome: null, more: false, shown: 0 };
  private readonly player = new Player(() => this.setState({}));
  private lastFrameMs = 0;
  private copiedAtMs = 0;
  private readonly reducedMotion = browser.matchMedia("(prefers-reduced-motion: reduce)").matches;

  override componentDidMount(): void {
    this.setTheme(readStored(THEME_KEY) ?? "auto");
    void this.openHash();
    browser.addEventListener("hashchange", () => void this.openHash());
    browser.addEventListener("keydown", (event) => this.key(event));
    browser.requestAnimationFrame(this.frame);
  }

  private readonly frame = async (nowMs: number): Promise<void> => {
    const elapsedMs = nowMs - this.lastFrameMs;
    if (!this.reducedMotion || elapsedMs >= REDUCED_MOTION_FRAME_MS) {
      this.lastFrameMs = nowMs;
      if (this.player.playing) await this.playFrame(elapsedMs);
    }
    if (this.state.copyOutcome !== null && nowMs - this.copiedAtMs > COPY_OUTCOME_MS) {
      this.setState({ copyOutcome: null });
    }
    browser.requestAnimationFrame(this.frame);
  };

  /** A lesson stops at each chapter, and a reload continues there. */
  private async playFrame(elapsedMs: number): Promise<void> {
    await this.player.frame(elapsedMs);
    if (!this.player.playing && this.player.plan.lesson !== null) this.updateUrl();
  }

  /** Opens the run that the URL describes. */
  private async openHash(): Promise<void> {
    try {
      const { dataset } = browser.document.documentElement;
      const text = browser.location.hash.slice(1) || dataset.run || "";
      await this.player.open(parseLink(text), this.playsAtOnce(text));
    } catch (thrown) {
      await this.player.open(newRun({}));
      this.player.message = thrown instanceof Error ? thrown.message : String(thrown);
      this.setState({});
    }
  }

  private playsAtOnce(link: string): boolean {
    return !this.reducedMotion && opensRunning(link);
  }

  private readonly open = (plan: Parameters<typeof newRun>[0]): void => {
    const link = newRun(plan);
    browser.history.replaceState(null, "", `#${linkText(link)}`);
    void this.player.open(link, this.playsAtOnce(linkText(link)));
  };

  private readonly act = (text: string): void => this.updateUrlAfter(this.player.act(text));

  private readonly select = (selection: Selection): void => {
    this.player.selection = selection;
    this.setState({});
  };

  private readonly toggle = (): void => {
    this.player.playing = !this.player.playing;
    if (!this.player.playing) this.updateUrl();
    this.setState({});
  };

  /** Updates the URL so that it describes the current run and time. */
  private updateUrl(): void {
    browser.history.replaceState(null, "", `#${linkText(this.player.link)}`);
  }

  private updateUrlAfter(work: Promise<void>): void {
    void work.then(() => this.updateUrl());
  }

  private readonly copy = (): void => {
    this.updateUrl();
    const show = (copyOutcome: string) => {
      this.setState({ copyOutcome });
      this.copiedAtMs = this.lastFrameMs;
    };
    // A page has no clipboard if it is served over plain HTTP from another machine.
    const written = browser.navigator.clipboard?.writeText(browser.location.href) ??
      Promise.reject();
    written.then(() => show("Copied"), () => show("Copy the address bar"));
  };

  private setTheme(theme: string): void {
    browser.document.documentElement.dataset.theme = theme;
    store(THEME_KEY, theme);
    this.setState({ theme });
  }

  private key({ key, ctrlKey, metaKey, altKey, target }: KeyInput): void {
    const typing = INPUT_TAGS.includes(target.tagName) || ctrlKey || metaKey || altKey;
    if (typing || this.player.tracks.length === 0) return;
    if (key === "e") this.updateUrlAfter(this.player.step());
    else if (key === "m") this.updateUrlAfter(this.player.stepMessage());
    else if (key === "Home") this.updateUrlAfter(this.player.seek(0));
    else if (key === "k") this.toggle();
  }

  override render(): ComponentChildren {
    const { player, state: { theme, copyOutcome, more: showsAllOptions } } = this;
    if (player.tracks.length === 0) return html`<p class="empty">Starting the run…</p>`;
    const setSpeed = (speed: number) => {
      player.speed = speed;
      this.setState({});
    };
    return html`
      <header class=${showsAllOptions ? "top more" : "top"}>
        <h1>trilog <span>lab</span></h1>
        <${RunForm} plan=${player.plan} nodes=${player.track.nodes.length} open=${this.open} />
        <button type="button" class="opener" aria-expanded=${showsAllOptions}
          onClick=${() => this.setState({ more: !showsAllOptions })}>More</button>
        <div class="tools">
          <label>Theme <select value=${theme}
            onChange=${(event: PageEvent) => this.setTheme(event.currentTarget.value)}>
            ${THEMES.map((theme) => html`<option>${theme}</option>`)}
          </select></label>
          <button type="button" onClick=${this.copy}>${copyOutcome ?? "Copy link"}</button>
          <button type="button" onClick=${this.props.about}>About</button>
        </div>
      </header>
      ${player.message === "" ? null : html`<p class="trouble" role="alert">${player.message}</p>`}
      <main class=${this.layout()}>
        ${this.failure()}
        ${this.tabs()}
        <div class="stages">${player.tracks.map((track, at) => this.stage(track, at))}</div>
        <div class=${player.selection === null ? "side" : "side inspecting"}>
          <${LessonPanel} player=${player} play=${this.toggle} predict=${this.predict}
            learn=${this.openLesson} />
          <${Inspector} player=${player} act=${this.act} />
          <${Feed} events=${this.events()} select=${this.select} />
        </div>
      </main>
      <${PlaybackControls} player=${player} toggle=${this.toggle} setSpeed=${setSpeed}
        step=${() => this.updateUrlAfter(player.step())}
        stepMessage=${() => this.updateUrlAfter(player.stepMessage())}
        seek=${(atMs: number) => this.updateUrlAfter(player.seek(atMs))} />
    `;
  }

  private readonly predict = (answer: string): void => this.player.predict(answer);

  private readonly openLesson = (lesson: string | null): void => this.open(defaultPlanOf(lesson));

  /**
   * Returns the CSS classes of the layout. They indicate the number of runs, whether there is a
   * lesson, and whether the content must fit one screen.
   */
  private layout(): string {
    const { tracks, plan, track: { session } } = this.player;
    const isBroken = tracks.length === 1 && session.ending?.failure != null;
    return [
      tracks.length > 1 ? "two" : "one",
      plan.lesson !== null ? "taught" : plan.world === "lab" ? "free" : "",
      isBroken ? "" : "fit",
    ].join(" ");
  }

  /** Renders the tabs with which a narrow window switches between two runs. */
  private tabs(): VNode | null {
    if (this.player.tracks.length === 1) return null;
    const tab = (title: string, shown: number) =>
      html`
        <button type="button" aria-pressed=${this.state.shown === shown}
          onClick=${() => this.setState({ shown })}>${title}</button>
      `;
    const tabs = ["Correct Raft", "With the mistake"].map(tab);
    return html`<div class="tabs" role="group" aria-label="Which run">${tabs}</div>`;
  }

  /** Renders one run, with its ring of nodes, its logs and the command line. */
  private stage(track: Track, at: number): VNode {
    const { player } = this;
    const { session, nodes } = track;
    const { mistake } = session.plan;
    const title = mistake === null ? "Correct Raft" : `With a mistake: ${MISTAKES[mistake].title}`;
    const { groups, network } = session.target.cluster;
    const isHiddenWhenNarrow = player.tracks.length > 1 && at !== this.state.shown;
    const classes = `card stage ${mistake === null ? "" : "mistaken"} ${
      isHiddenWhenNarrow ? "aside" : ""
    }`;
    const selection = at === 0 ? player.selection : null;
    const prompt = at === 0 && session.plan.world === "lab" ? this.commandLine() : null;
    return html`
      <section key=${at} aria-label=${title} class=${classes}>
        <div class="above">
        ${player.tracks.length > 1 || mistake !== null ? html`<h2>${title}</h2>` : null}
        ${mistake === null ? null : html`<p>${MISTAKES[mistake].text}</p>`}
        ${this.ending(track)}
        ${at === 0 && groups.length > 1 ? this.groupSelector(groups.map(({ name }) => name)) : null}
        </div>
        <${Ring}
          nodes=${nodes}
          flights=${session.observer.flightsAt(session.nowMs, groups[player.group].name)}
          isCut=${(from: string, to: string) => network.isCut(from, to)}
          nowMs=${session.nowMs}
          selection=${selection}
          reducedMotion=${this.reducedMotion}
          select=${this.select}
          pick=${player.expectsNodeAnswer ? this.predict : null}
          act=${this.act}
        />
        <div class="beneath">
        ${player.tracks.length > 1 ? lastClientEvent(track) : null}
        <${Logs} nodes=${nodes} selection=${selection} select=${this.select} />
        <div class="below">${at === player.tracks.length - 1 ? legend() : null} ${prompt}</div>
        </div>
      </section>
    `;
  }

  /** Returns the events of the selected Raft group. */
  private events(): readonly LabEvent[] {
    const { player: { track: { session }, group: shown } } = this;
    const { name } = session.target.cluster.groups[shown];
    return session.observer.events.filter(({ group }) => group === null || group === name);
  }

  /**
   * Renders the failure view. If two runs are side by side, each shows a one-line result instead.
   */
  private failure(): VNode | null {
    const { tracks, track: { session: { ending } } } = this.player;
    if (tracks.length > 1 || ending?.failure == null) return null;
    const markup = { __html: failureHtml(ending.failure) };
    return html`<div class="card across" dangerouslySetInnerHTML=${markup} />`;
  }

  private ending({ session: { ending, traceHash } }: Track): VNode | null {
    if (ending === null) return null;
    const { failure } = ending;
    const trace = html`Trace <code>${traceHash}</code>`;
    if (failure === null) {
      return html`<p class="ending ok" role="status">The run passed. ${trace}</p>`;
    }
    if (this.player.tracks.length === 1) return html`<p class="small soft">${trace}</p>`;
    return html`<p class="ending broken" role="alert"><strong>Failed:</strong> ${failure.sentence}</p>`;
  }

  private groupSelector(names: readonly string[]): VNode {
    const choose = (event: PageEvent) => {
      this.player.group = Number(event.currentTarget.value);
      void this.player.seek(this.player.nowMs);
    };
    return html`
      <label class="groups">Group <select value=${this.player.group} onChange=${choose}>
        ${names.map((name, at) => html`<option value=${at}>${name}</option>`)}
      </select></label>
    `;
  }

  private commandLine(): VNode {
    const { system } = this.player.plan;
    const examples = system === "queue" ? ["hello", "world"] : LANGUAGES[system].examples;
    const submit = (event: PageEvent) => {
      event.preventDefault();
      const { elements } = event.currentTarget as unknown as {
        elements: { command: { value: string } };
      };
      const text = elements.command.value.trim() || examples[0];
      elements.command.value = "";
      this.act(`send ${text}`);
    };
    return html`
      <form class="prompt" onSubmit=${submit}>
        <label><span class="hidden">Client command</span>
          <input name="command" autocomplete="off" placeholder=${examples.join(", ")} /></label>
        <button type="submit">Send</button>
      </form>
    `;
  }
}

/** Renders the last client event of a run, so that two runs can be compared. */
function lastClientEvent({ session }: Track): VNode {
  const last = session.observer.events.findLast(({ kind }) => kind === "client");
  const text = last?.text ?? "no request yet";
  return html`<p class="last"><strong>Client:</strong> ${text}</p>`;
}

/** Reads a value from local storage. Returns null if the browser denies access. */
function readStored(name: string): string | null {
  try {
    return browser.localStorage.getItem(name);
  } catch {
    return null;
  }
}

function store(name: string, value: string): void {
  try {
    browser.localStorage.setItem(name, value);
  } catch {
    // Without local storage, the theme lasts only until the page is closed.
  }
}
