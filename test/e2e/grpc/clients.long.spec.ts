import { execFile, spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeEach, afterEach, expect, test } from '@jest/globals';
import { ClientGrpcProxy } from '@nestjs/microservices';
import { firstValueFrom, takeWhile, tap, type Observable } from 'rxjs';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { PROTO_FILE, type Answer } from './grpc-client.js';

/** What the same small script prints in every language: put, get, append, tail and watch. */
const PRINTED = ['hello', 'hello', 'again', 'greeting again'];

const run = promisify(execFile);
const succeeds = (program: string, ...args: readonly string[]): boolean => spawnSync(program, args).status === 0;
const python = process.env['TIDELINE_TEST_PYTHON'] ?? 'python3';
const hasPython = succeeds(python, '-c', 'import grpc, grpc_tools');
const folder = mkdtempSync(join(tmpdir(), 'tideline-grpc-'));

let gateway: TestGateway;
let address: string;

beforeEach(async () => {
  gateway = await startTestGateway();
  address = `127.0.0.1:${gateway.grpcPort}`;
});
afterEach(() => gateway.stop());
afterAll(() => rmSync(folder, { recursive: true }));

test('Nest’s gRPC client puts, gets, appends, tails and watches', async () => {
  const client = new ClientGrpcProxy({ package: 'tideline.v1', protoPath: PROTO_FILE, url: address });
  const tideline = client.getService<Record<string, (request: object) => Observable<Answer>>>('Tideline');
  const printed: string[] = [];
  await firstValueFrom(tideline['put']({ key: 'greeting', value: Buffer.from('hello') }));
  printed.push(String((await firstValueFrom(tideline['get']({ key: 'greeting' })))['value']));
  await firstValueFrom(tideline['append']({ records: [{ key: 'greeting', value: Buffer.from('again') }] }));
  await new Promise<void>((done, fail) => {
    tideline['tail']({ from: 'earliest', key: 'greeting' })
      .pipe(
        tap(({ record }) => printed.push(String(record.value))),
        takeWhile(({ record }) => String(record.value) !== 'again'),
      )
      .subscribe({ complete: done, error: fail });
  });
  const { entry } = await firstValueFrom(tideline['watch']({ prefix: 'greet' }));
  printed.push(`${entry.key} ${entry.value}`);
  expect(printed).toEqual(PRINTED);
  client.close();
});

(succeeds('grpcurl', '-version') ? test : test.skip)('grpcurl puts and gets by server reflection', async () => {
  const call = async (method: string, request: object): Promise<Answer> => {
    const { stdout } = await run('grpcurl', [
      '-plaintext',
      '-d',
      JSON.stringify(request),
      address,
      `tideline.v1.Tideline/${method}`,
    ]);
    return JSON.parse(stdout) as Answer;
  };
  const value = Buffer.from('hello').toString('base64');
  await call('Put', { key: 'greeting', value });
  expect(await call('Get', { key: 'greeting' })).toMatchObject({ key: 'greeting', value });
});

(hasPython ? test : test.skip)('a Python client generated from the proto file works', async () => {
  copyFileSync(PROTO_FILE, join(folder, 'tideline.proto'));
  const generated = ['-I', folder, `--python_out=${folder}`, `--grpc_python_out=${folder}`, 'tideline.proto'];
  await run(python, ['-m', 'grpc_tools.protoc', ...generated]);
  const { stdout } = await run(python, [resolve('test/e2e/grpc/clients/example.py'), address], {
    env: { ...process.env, PYTHONPATH: folder },
  });
  expect(stdout.trim().split('\n')).toEqual(PRINTED);
});

const hasGo = hasPython && ['protoc-gen-go', 'protoc-gen-go-grpc', 'go'].every((name) => succeeds('which', name));
(hasGo ? test : test.skip)('a Go client generated from the proto file works', async () => {
  const code = join(folder, 'tideline');
  mkdirSync(code);
  const out = ['--go_out', '--go-grpc_out'].map((flag) => `${flag}=${code}`);
  const flat = ['--go_opt=paths=source_relative', '--go-grpc_opt=paths=source_relative'];
  await run(python, ['-m', 'grpc_tools.protoc', '-I', resolve(PROTO_FILE, '..'), ...out, ...flat, 'tideline.proto']);
  copyFileSync(resolve('test/e2e/grpc/clients/example.go'), join(folder, 'main.go'));
  await run('go', ['mod', 'init', 'example'], { cwd: folder });
  await run('go', ['mod', 'tidy'], { cwd: folder });
  const { stdout } = await run('go', ['run', '.', address], { cwd: folder });
  expect(stdout.trim().split('\n')).toEqual(PRINTED);
});
