import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import request, { type Test } from 'supertest';
import { TidelineClient } from '#client';
import { LONG_DEADLINES } from '../../support/deadlines.js';
import { EventReader } from '../support/event-source.js';
import { untilTrue } from '../../support/until-true.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

let gateway: TestGateway;
beforeEach(async () => {
  gateway = await startTestGateway();
});
afterEach(async () => {
  await gateway.stop();
});

type Method = 'get' | 'put' | 'post' | 'delete';
const as = (name: string, password: string) => (method: Method, path: string) =>
  request(gateway.server)[method](path).auth(name, password);
const anonymous = (method: Method, path: string): Test => request(gateway.server)[method](path);
const admin = as('root', 'of all evil');
const ada = as('ada', 'lovelace');
const ORDER = '/v1/views/default/entries/order:1';

const addUsers = async (): Promise<void> => {
  await anonymous('put', '/v1/users/root')
    .send({ password: 'of all evil', allow: ['admin'] })
    .expect(204);
  await admin('put', '/v1/users/ada')
    .send({ password: 'lovelace', allow: ['read,write default'] })
    .expect(204);
};

describe('users', () => {
  test('need no credentials until the first user exists, and always afterwards', async () => {
    await anonymous('put', ORDER).send('1').expect(200);
    await addUsers();
    const refused = await anonymous('get', ORDER).expect(401);
    expect(refused.body).toMatchObject({ code: 'unauthorized' });
    expect(refused.headers['www-authenticate']).toContain('Basic');
    const token = await request(gateway.server).get(ORDER).set('authorization', 'Bearer wrong').expect(401);
    expect(token.headers['www-authenticate']).toMatch(/^Bearer .*, Basic /);
    await ada('get', ORDER).expect(200);
    await as('ada', 'babbage')('get', ORDER).expect(401);
    await as('eve', 'lovelace')('get', ORDER).expect(401);
  });

  test('access what their rules allow, and cannot tell whether other views exist', async () => {
    await addUsers();
    await ada('put', ORDER).send('1').expect(200);
    const forbidden = await ada('get', '/v1/views/wide/entries/1').expect(403);
    const absent = await ada('get', '/v1/views/absent/entries/1').expect(403);
    expect(forbidden.body.detail.replaceAll('wide', 'absent')).toBe(absent.body.detail);
    expect((await ada('get', '/v1/topics').expect(200)).body.topics).toHaveLength(1);
    await ada('get', '/v1/users').expect(403);
    await ada('get', '/metrics').expect(403);
    await admin('get', '/metrics').expect(200);
  });

  test('are listed without secrets, and rotate their tokens one at a time', async () => {
    await addUsers();
    const [older, newer] = [
      (await admin('post', '/v1/users/ada/tokens').expect(201)).body,
      (await admin('post', '/v1/users/ada/tokens').expect(201)).body,
    ];
    await admin('post', '/v1/users/ada/tokens').expect(400);
    const bearer = (token: string): Test => anonymous('get', '/v1/login').set('authorization', `Bearer ${token}`);
    expect((await bearer(older.token).expect(200)).body).toEqual({ user: 'ada' });
    await ada('get', '/v1/login').auth('ada', newer.token).expect(200);
    await admin('delete', `/v1/users/ada/tokens/${older.id}`).expect(204);
    await bearer(older.token).expect(401);
    await bearer(newer.token).expect(200);
    const { text } = await admin('get', '/v1/users').expect(200);
    expect(JSON.parse(text).users.map(({ name }: { name: string }) => name)).toEqual(['root', 'ada']);
    for (const secret of ['storedKey', 'hash', 'salt', newer.token]) expect(text).not.toContain(secret);
  });

  test('have tokens that record the day of their last use', async () => {
    await addUsers();
    const tokens = async (): Promise<unknown> => (await admin('get', '/v1/users').expect(200)).body.users[1].tokens;
    const { id, token } = (await admin('post', '/v1/users/ada/tokens').expect(201)).body;
    expect(await tokens()).toMatchObject([{ id, lastUsed: null }]);
    const today = new Date().toISOString().slice(0, 10);
    await anonymous('get', '/v1/login').set('authorization', `Bearer ${token}`).expect(200);
    await untilTrue('the use to be noted', async () => !JSON.stringify(await tokens()).includes('null'));
    const [{ lastUsed }] = (await tokens()) as { readonly lastUsed: string }[];
    expect([today, new Date().toISOString().slice(0, 10)]).toContain(lastUsed);
  });

  test('change their password, and may keep the old one valid for a while', async () => {
    await addUsers();
    await admin('put', '/v1/users/ada').send({ password: 'byron', keepPassword: true }).expect(204);
    await ada('get', '/v1/login').expect(200);
    await as('ada', 'byron')('get', '/v1/login').expect(200);
    await admin('put', '/v1/users/ada').send({ password: 'king' }).expect(204);
    await ada('get', '/v1/login').expect(401);
    await as('ada', 'king')('get', ORDER).expect(404);
  });

  test('lose their open streams when their token is revoked', async () => {
    await addUsers();
    const { id, token } = (await admin('post', '/v1/users/ada/tokens').expect(201)).body;
    const events = new EventReader(`${gateway.url}/v1/topics/default/tail`, { authorization: `Bearer ${token}` });
    await events.opened();
    await admin('delete', `/v1/users/ada/tokens/${id}`).expect(204);
    const [{ event, data }] = await events.first(1);
    expect([event, JSON.parse(data).code]).toEqual(['end', 'unauthorized']);
  });

  test('are named in the tideline-user header of their records, which they cannot forge', async () => {
    await addUsers();
    const headers = { 'tideline-user': 'root', kept: 'yes' };
    await ada('post', '/v1/topics/default/records')
      .send({ records: [{ value: 'a', headers }] })
      .expect(200);
    const client = await TidelineClient.connect({
      ...LONG_DEADLINES,
      addresses: [`127.0.0.1:${gateway.nativePort}`],
      user: 'ada',
      password: 'lovelace',
    });
    await client.append('default', { value: 'b', headers });
    await client.transaction('default', { commands: [{ key: 'c', value: 'c', headers }] });
    await client.close();
    const { records } = (await ada('get', '/v1/topics/default/records').expect(200)).body;
    expect(records.map((record: { headers: object }) => record.headers)).toEqual(
      Array.from({ length: 3 }, () => ({ 'tideline-user': 'ada', kept: 'yes' })),
    );
    await ada('put', ORDER).send('1').expect(200);
    const { versions } = (await ada('get', `${ORDER}/history`).expect(200)).body;
    expect(versions).toMatchObject([{ change: 'put', user: 'ada' }]);
  });

  test('are told the missing right by the SDK and REST, but not whether the topic exists', async () => {
    await addUsers();
    const client = await TidelineClient.connect({
      ...LONG_DEADLINES,
      addresses: [`127.0.0.1:${gateway.nativePort}`],
      user: 'ada',
      password: 'lovelace',
    });
    for (const topic of ['wide', 'absent']) {
      const rejection = { code: 'forbidden', message: expect.stringContaining(`the right "write ${topic}" is needed`) };
      await expect(client.append(topic, { value: 'x' })).rejects.toMatchObject(rejection);
      await expect(client.set(topic, 'k', 'x')).rejects.toMatchObject(rejection);
      const reading = { code: 'forbidden', message: expect.stringContaining(`the right "read ${topic}" is needed`) };
      await expect(client.tail(topic)[Symbol.asyncIterator]().next()).rejects.toMatchObject(reading);
      const answer = await ada('post', `/v1/topics/${topic}/records`).send({ records: [{ value: 'x' }] });
      expect(answer.body).toMatchObject({ code: 'forbidden', detail: rejection.message });
    }
    await client.close();
    await admin('put', '/v1/users/Ada').send({ password: 'lovelace' }).expect(400);
  });

  test('get their own keys by the SDK, although a get of the same turn is forbidden', async () => {
    await addUsers();
    await ada('put', ORDER).send('1').expect(200);
    await admin('put', '/v1/users/bob')
      .send({ password: 'the builder', allow: ['read default/order:*'] })
      .expect(204);
    const client = await TidelineClient.connect({
      ...LONG_DEADLINES,
      addresses: [`127.0.0.1:${gateway.nativePort}`],
      user: 'bob',
      password: 'the builder',
    });
    const gets = await Promise.allSettled([client.get('default', 'order:1'), client.get('default', 'secret')]);
    await client.close();
    expect(gets).toMatchObject([{ value: { value: Buffer.from('1') } }, { reason: { code: 'forbidden' } }]);
  });

  test('log in from a browser with a cookie that a password change invalidates', async () => {
    await addUsers();
    await anonymous('post', '/v1/login').send({ user: 'ada', password: 'wrong' }).expect(401);
    const login = await anonymous('post', '/v1/login').send({ user: 'ada', password: 'lovelace' }).expect(200);
    const [cookie] = login.headers['set-cookie'] as unknown as string[];
    expect(cookie).toMatch(/; HttpOnly; SameSite=Strict$/);
    const browser = (): Test => anonymous('get', '/v1/login').set('cookie', `other=1; ${cookie.split(';')[0]}`);
    expect((await browser().expect(200)).body).toEqual({ user: 'ada' });
    await admin('put', '/v1/users/ada').send({ password: 'king' }).expect(204);
    await browser().expect(401);
  });
});
