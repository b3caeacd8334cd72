import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';

const CERT = resolve('test/support/certificates/first.pem');
const KEY = resolve('test/support/certificates/first.key');

let server: Server;
afterEach(() => void server.close());

const live: RequestListener = ({ url }, response) => response.writeHead(url === '/livez' ? 200 : 404).end();
const listen = async (newServer: Server, host = '127.0.0.1'): Promise<string> => {
  server = newServer;
  await new Promise<void>((listening) => newServer.listen(0, host, listening));
  return String((newServer.address() as AddressInfo).port);
};

/** Runs the health check, and resolves with its exit code and output. */
const check = (env: Record<string, string>): Promise<[code: number, output: string]> =>
  new Promise((done) => {
    const child = execFile(
      process.execPath,
      [resolve('dist/libs/platform/src/health-check.js')],
      { env },
      (_error, stdout, stderr) => done([child.exitCode!, (stdout + stderr).trim()]),
    );
  });

test('the health check uses the address and port in the configuration file', async () => {
  // macOS has no 127.0.0.2.
  const host = process.platform === 'darwin' ? 'localhost' : '127.0.0.2';
  const port = await listen(createServer(live), host);
  const directory = await mkdtemp(join(tmpdir(), 'tideline-health-'));
  const file = join(directory, 'tideline.yaml');
  await writeFile(file, `httpPort: ${port}\nbind: ${host}\n`);
  expect(await check({ TIDELINE_CONFIG: file })).toEqual([0, `${host}:${port} is live`]);
  await rm(directory, { recursive: true });
});

test('the health check uses TLS if there is a certificate, and loopback if the node binds 0.0.0.0', async () => {
  const port = await listen(createSecureServer({ cert: readFileSync(CERT), key: readFileSync(KEY) }, live));
  const env = { TIDELINE_BIND: '0.0.0.0', TIDELINE_TLS_CERT: CERT, TIDELINE_TLS_KEY: KEY, TIDELINE_HTTP_PORT: port };
  expect(await check(env)).toEqual([0, `127.0.0.1:${port} is live`]);
});

test('the health check fails when the node answers with an error, or not at all', async () => {
  const port = await listen(createServer((_request, response) => response.writeHead(500).end()));
  expect(await check({ TIDELINE_HTTP_PORT: port })).toEqual([1, `127.0.0.1:${port} answers with status 500`]);
  await new Promise((closed) => server.close(closed));
  expect(await check({ TIDELINE_HTTP_PORT: port })).toEqual([1, expect.stringContaining('does not answer')]);
});
