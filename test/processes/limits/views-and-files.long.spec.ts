import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { RespClient } from '../../support/resp-client.js';
import { untilTrue } from '../../support/until-true.js';
import { CAP_BYTES, CappedNode } from './capped-node.js';
import { sendOnly, times } from './greedy-clients.js';

(process.platform === 'linux' ? describe : describe.skip)('a node with 1 GiB and 1,024 open files', () => {
  let node: CappedNode;
  beforeAll(async () => {
    node = await CappedNode.start(1024);
  });
  afterAll(() => node.stop());

  const put = (key: string, value: string) => node.rest(`/v1/views/default/entries/${key}`, 'PUT', value);

  test('refuses the connections for which it has no files, and goes on writing and creating partitions', async () => {
    const writer = await RespClient.connect(node.port.redis);
    const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.port.native}`] });
    const idle = [];
    for (let n = 0; n < 30; n++) idle.push(...(await Promise.all(times(100, () => sendOnly(node.port.redis)))));
    const late = await RespClient.connect(node.port.redis);
    expect(String(await late.ask(['PING']))).toMatch(/max number of clients reached: .*1024 open files \(ulimit -n\)/);
    expect((await node.rest('/livez')).status).toBe(200);
    expect(node.openFiles).toBeLessThan(1024 - 100);
    expect(node.output).toMatch(/refused a connection: .*ulimit -n/);

    await client.createTopic('wide', { partitions: 120 });
    expect(node.output).not.toMatch(/EMFILE/);
    await expect(client.createTopic('wider', { partitions: 120 })).rejects.toMatchObject({
      code: 'no-room',
      message: expect.stringMatching(/its limit is 1024: raise it \(ulimit -n\)/),
    });
    for (let n = 0; n < 80; n++) expect(await writer.ask(['SET', 'rolled', 'v'.repeat(900_000)])).toBe('OK');
    for (const socket of idle) socket.destroy();
    await client.deleteTopic('wide');
    await client.close();
    for (const redis of [writer, late]) redis.close();
    await untilTrue('room for connections', async () => (await put('after', 'v')).ok);
  });

  test('refuses writes before its views outgrow the cap, and restarts at the limit', async () => {
    const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.port.native}`] });
    const value = Buffer.alloc(10_000, 'v');
    let written = 0;
    const fill = async (): Promise<unknown> => {
      while (written * value.length < 4 * CAP_BYTES) {
        const records = times(200, () => ({ key: `key${written++}`, value }));
        await client.append('default', records);
      }
      return null;
    };
    const ends = await Promise.all(times(8, () => fill().catch((error: unknown) => error)));
    // A refusal may come early, for a backlog that was estimated too high.
    await untilTrue('full views', async () => /node 1 take /.test(String(await fill().catch(String))));
    await client.close();
    for (const end of ends) expect(end).toMatchObject({ code: 'storage-full', outcome: 'rejected' });
    expect(node.takePeakBytes()).toBeLessThan(CAP_BYTES);

    await node.restart();
    expect((await node.rest('/v1/views/default/entries/key0')).status).toBe(200);
    // A view that is loaded from its snapshot has no gaps, so it may have a little room again.
    const more = async () => (await put(`more${written++}`, 'v'.repeat(1_000_000))).text();
    await untilTrue('the limit', async () => /--memory-max is 359MiB/.test(await more()), 120_000);
    expect(node.takePeakBytes()).toBeLessThan(CAP_BYTES);
    expect((await node.rest('/v1/topics/default', 'DELETE')).ok).toBe(true);
  });
});
