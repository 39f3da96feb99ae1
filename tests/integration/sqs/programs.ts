/** This module lists the SDKs and frameworks, with the commands that run them. */

import { join } from "@std/path";
import {
  fromDebian,
  installCli,
  INSTALLED,
  type Installer,
  installGo,
  installJava,
  installNode,
  installPython,
  SOURCES,
} from "./install.ts";

export type Command = readonly string[];

/** The commands of a framework. Without a `worker`, the sender also runs the jobs. */
export interface Framework {
  readonly sender: Command;
  readonly worker?: Command;
}

export interface Program {
  readonly title: string;
  readonly install: Installer;
  /** A command that checks an SDK and exits with status 0, or a framework that runs jobs. */
  readonly run: { readonly check: Command } | Framework;
}

const source = (path: string) => join(SOURCES, path);
const installed = (path: string) => join(INSTALLED, path);

const PYTHON = ["env", `PYTHONPATH=${source("python")}`, installed("python/bin/python")];
// A small heap and a fast start leave room for the cluster.
const JAVA = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
  .concat("-cp", `${installed("classes")}:${installed("jars")}/*`);

function inPhp(file: string): Framework {
  const command = ["php", source(`php/${file}`)];
  return { sender: [...command, "send"], worker: [...command, "work"] };
}

export const programs: Readonly<Record<string, Program>> = {
  "boto3": {
    title: "boto3 1.45",
    install: installPython,
    run: { check: [...PYTHON, source("python/sdk.py")] },
  },
  "cli": {
    title: "AWS CLI 2.36",
    install: installCli,
    run: { check: ["sh", source("python/cli.sh"), installed("cli/aws/bin/aws")] },
  },
  "javascript": {
    title: "JavaScript SDK 3.1193",
    install: installNode,
    run: { check: ["node", installed("node/sdk.mjs")] },
  },
  "java": { title: "Java SDK 2.59", install: installJava, run: { check: [...JAVA, "Sdk"] } },
  "go": { title: "Go SDK v2, sqs 1.55", install: installGo, run: { check: [installed("go/sdk")] } },
  "celery": {
    title: "Celery 5.7",
    install: installPython,
    run: {
      sender: [...PYTHON, source("python/celery_jobs.py")],
      worker: [...PYTHON, "-m", "celery", "--app", "celery_jobs", "worker", "--concurrency", "2"],
    },
  },
  "sqs-consumer": {
    title: "sqs-consumer 15.0",
    install: installNode,
    run: { sender: ["node", installed("node/consumer_jobs.mjs")] },
  },
  "spring": {
    title: "Spring Cloud AWS 4.1",
    install: installJava,
    run: { sender: [...JAVA, "shop.SpringJobs"] },
  },
  "symfony": {
    title: "Symfony Messenger 5.4",
    install: fromDebian(
      "php-curl php-xml php-symfony-amazon-sqs-messenger php-symfony-event-dispatcher",
      "Symfony/Component/Messenger/Bridge/AmazonSqs",
      "Symfony/Component/EventDispatcher",
    ),
    run: inPhp("symfony_jobs.php"),
  },
  "laravel": {
    title: "Laravel 8's queue, on AsyncAws",
    install: fromDebian(
      "php-curl php-xml php-laravel-framework php-async-aws-sqs",
      "Illuminate",
      "AsyncAws/Sqs",
    ),
    run: inPhp("laravel_jobs.php"),
  },
};
