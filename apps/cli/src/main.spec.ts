import { readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { ExitCode, UsageError, exitCodeOf } from './exit-code.js';
import { buildProgram, main } from './main.js';

const originalExitCode = process.exitCode;
let stderrWrite: jest.SpiedFunction<typeof process.stderr.write>;

beforeAll(() => void (stderrWrite = jest.spyOn(process.stderr, 'write').mockReturnValue(true)));
afterAll(() => void jest.restoreAllMocks());

afterEach(() => {
  process.exitCode = originalExitCode;
  stderrWrite.mockClear();
});

const exitCodeFor = async (...args: string[]): Promise<number | string | undefined> => {
  process.exitCode = undefined;
  await main(['node', 'tideline', ...args]);
  const { exitCode } = process;
  return exitCode ?? undefined;
};

describe('exit codes', () => {
  test('a write with an unknown outcome has its own exit code', () => {
    expect(exitCodeOf(new TidelineError('timeout', 'x'), true)).toBe(ExitCode.OutcomeUnknown);
    expect(exitCodeOf(new TidelineError('timeout', 'x'), false)).toBe(ExitCode.Failed);
    expect(exitCodeOf(new TidelineError('overloaded', 'x'), true)).toBe(ExitCode.Failed);
    expect(exitCodeOf(new UsageError('x'), true)).toBe(ExitCode.Usage);
  });

  test('an unknown command and an invalid argument are usage errors', async () => {
    expect(await exitCodeFor('bogus')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('get')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('--json', 'start')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('get', 'x', '--output', 'xml')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('scan', '--limit', 'many')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('scan', '--index', 'customer')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('scan', '--index', 'customer=ann', '--prefix', 'a')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('set', 'k', 'v', '--ttl', 'soon')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('import', '/nowhere/at/all.json')).toBe(ExitCode.Usage);
    // A small number needs a unit.
    expect(await exitCodeFor('topic', 'create', 'orders', '--retention', '90')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('topic', 'alter', 'orders', '--retention', '7d,50')).toBe(ExitCode.Usage);
  });

  test('an unreachable address is a failure, before or after the command name', async () => {
    expect(await exitCodeFor('get', 'x', '--address', '127.0.0.1:1', '--timeout', '200ms')).toBe(ExitCode.Failed);
    expect(await exitCodeFor('--address', '127.0.0.1:1', '--timeout', '200ms', 'get', 'x')).toBe(ExitCode.Failed);
    expect(await exitCodeFor('set', 'k', 'v', '-a', '127.0.0.1:1', '--timeout', '200ms')).toBe(ExitCode.Failed);
  });
});

describe('a REST request', () => {
  const servers: Server[] = [];
  const serve = async (listener: RequestListener): Promise<string> => {
    const server = createServer(listener);
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const stopServers = async (): Promise<void> => {
    for (const server of servers.splice(0)) {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    }
  };
  afterEach(stopServers);

  const hangUp: RequestListener = (request) => request.resume().on('end', () => request.socket.destroy());
  const answering =
    (methods: unknown[]): RequestListener =>
    (request, response) => {
      methods.push(request.method);
      response.end('{"users":[]}');
    };

  test.each([
    'user token ada',
    'user remove ada',
    'cluster drain 2',
    'cluster remove 2',
    'cluster replace 2',
    'snapshot create',
  ])('of %s is not repeated after a broken connection, and its outcome is unknown', async (line) => {
    const methods: unknown[] = [];
    const http = `${await serve(hangUp)},${await serve(answering(methods))}`;
    const code = await exitCodeFor('--http', http, ...line.split(' '));
    expect({ code, methods }).toEqual({ code: ExitCode.OutcomeUnknown, methods: [] });
  });

  test('that writes has an unknown outcome if the answer is cut off', async () => {
    const http = await serve((request, response) => response.write('{', () => request.socket.end()));
    expect(await exitCodeFor('--http', http, 'user', 'token', 'ada')).toBe(ExitCode.OutcomeUnknown);
  });

  test('that reads goes to the next node after a broken connection', async () => {
    const methods: unknown[] = [];
    const http = `${await serve(hangUp)},${await serve(answering(methods))}`;
    expect(await exitCodeFor('--http', http, 'user', 'list')).toBeUndefined();
    expect(methods).toEqual(['GET']);
  });

  test('that writes goes to the next node if it was never sent, and fails if there is none', async () => {
    const methods: unknown[] = [];
    const closed = await serve(hangUp);
    await stopServers();
    expect(await exitCodeFor('--http', closed, 'user', 'remove', 'ada')).toBe(ExitCode.Failed);
    const open = await serve(answering(methods));
    expect(await exitCodeFor('--http', open, '--tls', 'user', 'remove', 'ada')).toBe(ExitCode.Failed);
    expect(await exitCodeFor('--http', `${closed},${open}`, 'user', 'remove', 'ada')).toBeUndefined();
    expect(methods).toEqual(['DELETE']);
  });
});

test('cluster recover needs --yes, and then sends the nodes that the plan named', async () => {
  const postedBodies: unknown[] = [];
  const plan = { home: 'au', nodes: [4], givenUp: [1, 2, 3], lost: [] };
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      if (request.method === 'POST') postedBodies.push(JSON.parse(String(Buffer.concat(chunks))));
      response.end(JSON.stringify(request.method === 'POST' ? plan : { id: 'c1' }));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const http = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    expect(await exitCodeFor('--http', http, 'cluster', 'recover')).toBe(ExitCode.Usage);
    expect(await exitCodeFor('--http', http, 'cluster', 'recover', '--lost', 'eu')).toBe(ExitCode.Usage);
    expect(postedBodies).toEqual([{ lost: 'eu' }]);
    expect(await exitCodeFor('--http', http, 'cluster', 'recover', '--lost', 'eu', '--yes')).toBeUndefined();
    expect(postedBodies.at(-1)).toEqual({ lost: 'eu', id: 'c1', without: [1, 2, 3] });
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

test('the program registers all expected commands', () => {
  const names = buildProgram().commands.map((command) => command.name());
  for (const name of [
    'start',
    'cluster',
    'append',
    'tail',
    'get',
    'set',
    'del',
    'command',
    'scan',
    'history',
    'search',
    'import',
    'export',
    'snapshot',
    'view',
    'verify',
  ])
    expect(names).toContain(name);
});

test("the help and the package describe Tideline with the README's first sentence", () => {
  const [sentence] = /^Tideline is [^.]*\./m.exec(readFileSync('README.md', 'utf8'))!;
  expect(buildProgram().description()).toBe(sentence.replace(/\s+/g, ' '));
  expect(JSON.parse(readFileSync('package.json', 'utf8'))).toMatchObject({ description: buildProgram().description() });
});
