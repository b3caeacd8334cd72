import { readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { getHeapSpaceStatistics, writeHeapSnapshot } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import { PROBE_PORT, type ProcessSample } from './probe-port.js';

// Each node of a soak loads this module before its own code. It answers with a sample of the process, or writes a heap snapshot.

const sample = async (): Promise<ProcessSample> => {
  // The buffers of one collection are freed in the background, and the next collection waits for that.
  gc!();
  await nextTurn();
  gc!();
  const { rss, arrayBuffers } = process.memoryUsage();
  const { user, system } = process.cpuUsage();
  // Machine code has spaces of its own, which grow whenever a function runs for the first time.
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('code_'));
  return {
    heap: spaces.reduce((sum, space) => sum + space.space_used_size, 0),
    buffers: arrayBuffers,
    resident: rss,
    descriptors: readdirSync('/dev/fd').length,
    timers: process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length,
    cpuMs: (user + system) / 1000,
  };
};

const option = (name: string): string => process.argv.find((arg) => arg.startsWith(`--${name}=`))!.split('=')[1];

if (isMainThread) {
  createServer(async ({ url }, response) => {
    const moment = /^\/heap\/(\w+)$/.exec(url!)?.[1];
    const answer = moment ? writeHeapSnapshot(`${option('data-dir')}-${moment}.heapsnapshot`) : await sample();
    response.setHeader('connection', 'close').end(JSON.stringify(answer));
  })
    .listen(Number(option('base-port')) + PROBE_PORT, '127.0.0.1')
    .unref();
}
