import 'reflect-metadata';
import { channel } from 'node:diagnostics_channel';
import { appendFileSync } from 'node:fs';
import type { INestApplication } from '@nestjs/common';
import { RaftLogModule } from '#apps/raft-log';
import { StandaloneModule } from '#apps/standalone';
import { TidelineLogger, createApp, listen, loadOptions, openPlatform } from '#platform';
import { NodeCode } from '#view-files';
import {
  ClusterLauncher,
  LaunchedProcess,
  STARTED_PROCESSES,
  type ClusterLauncherOptions,
} from '../../apps/cli/src/cluster-launcher.js';

/** A log node inside the test's process, with the ports, files and log of a launched one. It stops and restarts, but takes no signals. */
class WorkerNode extends LaunchedProcess {
  private started: Promise<INestApplication | null> | null = null;

  override get running(): boolean {
    return this.started !== null;
  }

  override start(): void {
    channel(STARTED_PROCESSES).publish(this);
    this.started = this.open().catch((error: Error) => {
      appendFileSync(this.logFile, `${error.stack}\n`);
      this.started = null;
      return null;
    });
  }

  private async open(): Promise<INestApplication> {
    const options = loadOptions({ app: this.app, argv: this.args, env: {} });
    const sink = { write: (line: string) => this.running && appendFileSync(this.logFile, line) };
    appendFileSync(this.logFile, '');
    const platform = openPlatform(options, { logger: new TidelineLogger({ ...options, sink }) });
    const root =
      this.app === 'standalone'
        ? StandaloneModule.forRoot(platform, { code: await NodeCode.open(platform) })
        : RaftLogModule.forRoot(platform, platform.peerTransport());
    const app = await createApp(platform, root);
    await listen(platform, app).catch(async (error: unknown) => {
      await app.close();
      throw error;
    });
    return app;
  }

  override kill(signal: NodeJS.Signals): never {
    throw new Error(
      `${this.name} runs inside the test's process, and cannot get ${signal}: give startRealCluster the option killable`,
    );
  }

  override async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    if (signal !== 'SIGTERM') this.kill(signal);
    await (await this.started)?.close();
    this.lastLines();
    this.started = null;
  }
}

/** Runs log nodes inside the test's process, whose code is loaded and optimized already. Only those with the given ids get a process. */
export class WorkerLauncher extends ClusterLauncher {
  declare processes: readonly LaunchedProcess[];

  constructor(options: ClusterLauncherOptions, processIds: readonly number[]) {
    super(options);
    const inside = this.logNodes.filter((_node, i) => !processIds.includes(i + 1));
    this.processes = this.processes.map((node) =>
      inside.includes(node) ? new WorkerNode(node.name, node.app, node.basePort, node.args, options) : node,
    );
  }
}
