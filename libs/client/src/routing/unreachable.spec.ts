import { createServer, type AddressInfo } from 'node:net';
import { expect, test } from '@jest/globals';
import { TidelineClient } from '../tideline-client.js';

const errorAt = async (port: number): Promise<unknown> =>
  TidelineClient.connect({ addresses: [`127.0.0.1:${port}`] }).catch((error: unknown) => error);

/** Starts a server that answers any input with this text. */
const serverAnswering = async (text: string): Promise<{ readonly port: number; readonly close: () => void }> => {
  const server = createServer((socket) => {
    socket.on('error', () => undefined).once('data', () => socket.end(text));
  });
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
  return { port: (server.address() as AddressInfo).port, close: () => server.close() };
};

test.each([
  ['HTTP/1.1 400 Bad Request\r\n\r\n', 'HTTP', 1],
  ['-ERR Protocol error\r\n', "Redis's protocol", -2],
  ['120#{"err":"x"}', 'the protocol of Nest TCP', -1],
])('a port that answers %j is reported as the wrong one, with the port to try', async (text, protocol, portOffset) => {
  const { port, close } = await serverAnswering(text);
  const error = await errorAt(port);
  close();
  expect(error).toMatchObject({ code: 'connection-lost', outcome: 'rejected' });
  expect((error as Error).message).toContain(`speaks ${protocol}`);
  expect((error as Error).message).toContain(`try 127.0.0.1:${port + portOffset}`);
});

test('a closed port fails with advice on how to start a node', async () => {
  const { port, close } = await serverAnswering('');
  close();
  expect(await errorAt(port)).toMatchObject({
    code: 'connection-lost',
    message: expect.stringContaining('npx tideline start'),
  });
});
