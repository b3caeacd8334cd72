import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { LEVEL_OF, RELEASES_TOPIC } from '#kernel';
import { startTestGateway } from '../support/test-gateway.js';
import { NodeWithReleases } from './node-with-releases.js';

const RULES = {
  app: ['read,write,monitor *'],
  owner: ['admin orders*', 'admin __tideline*', `admin ${RELEASES_TOPIC}`],
  ci: ['deploy'],
};

const folder = mkdtempSync(join(tmpdir(), 'tideline-right-'));
let node: NodeWithReleases;

beforeAll(async () => {
  node = await NodeWithReleases.start(folder);
  await node.writeRelease('code');
  await node.addUser('root', 'admin');
  for (const [name, rules] of Object.entries(RULES)) await node.addUser(name, ...rules);
});
afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

const statusOf = async (line: string, body: unknown, user: string): Promise<number> => {
  const response = await node.rest(line, body, user);
  await response.body?.cancel();
  return response.status;
};

test.each(Object.keys(RULES))(
  'the user %s can neither grant the right deploy nor take over who has it',
  async (user) => {
    const statuses = [
      await statusOf(`PUT /users/${user}`, { allow: ['deploy'] }, user),
      await statusOf('POST /users', { name: 'new', allow: ['deploy'] }, user),
      await statusOf('PUT /users/ci', { password: 'mine' }, user),
      await statusOf('POST /users/ci/tokens', undefined, user),
      await statusOf('DELETE /users/root', undefined, user),
      await statusOf('GET /cluster/join-secret', undefined, user),
    ];
    expect(statuses).toEqual(statuses.map(() => 403));
  },
);

test.each(['root', ...Object.keys(RULES)])('no rule lets the user %s reach the topic of releases', async (user) => {
  const before = await node.releases();
  const path = `/topics/${RELEASES_TOPIC}`;
  const statuses = [
    await statusOf(`POST ${path}/records`, { records: [{ value: 'planted' }] }, user),
    await statusOf(`GET ${path}/records`, undefined, user),
    await statusOf(`DELETE ${path}`, undefined, user),
  ];
  expect(statuses.filter((status) => status !== 403 && status !== 404)).toEqual([]);
  expect(await node.releases()).toEqual(before);
});

test('nobody gets the right deploy while a node of an earlier release would ignore that user', async () => {
  const gateway = await startTestGateway({ program: { version: '0.6.0', level: LEVEL_OF.releases - 1 } });
  const put = (allow: string[]): Promise<Response> =>
    fetch(`${gateway.url}/v1/users/ci`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ allow }),
    });
  try {
    expect(await (await put(['monitor', 'deploy'])).json()).toMatchObject({
      code: 'unsupported-version',
      detail: expect.stringContaining('the right deploy'),
    });
    expect((await put(['admin'])).status).toBe(204);
  } finally {
    await gateway.stop();
  }
});
