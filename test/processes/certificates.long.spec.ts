import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { tcpTransportWith, type Connection } from '#net';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const read = (name: string): Buffer => readFileSync(`test/support/certificates/${name}`);
const OLD_CA = read('authority.pem');
const NEW_CA = read('second-authority.pem');
const BOTH_CAS = Buffer.concat([OLD_CA, NEW_CA]);

const folder = mkdtempSync(join(tmpdir(), 'tideline-certificates-'));
const authority = join(folder, 'authority.pem');
const installCertificate = (name: string): void => {
  for (const end of ['key', 'pem'])
    copyFileSync(`test/support/certificates/${name}.${end}`, join(folder, `node.${end}`));
};

let cluster: RealCluster;
beforeAll(async () => {
  installCertificate('first');
  writeFileSync(authority, OLD_CA);
  const given = { 'tls-cert': join(folder, 'node.pem'), 'tls-key': join(folder, 'node.key'), 'peer-ca': authority };
  cluster = await startRealCluster({ given });
});
afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const hello = { nodeId: 0, clusterId: '', service: 'log', software: 'test', addresses: {} };

/** Connects to all nodes as a peer; null if a node refuses. */
const connectAsPeer = async (certificate: string, ca: Buffer): Promise<readonly Connection[] | null> => {
  const options = { cert: read(`${certificate}.pem`), key: read(`${certificate}.key`), ca };
  const transport = tcpTransportWith({ peers: { identity: { options, onChange: () => () => undefined } } });
  const { processes } = cluster.launcher;
  const all = processes.map(({ basePort }) => transport.connect(`127.0.0.1:${basePort + 10}`, hello, null));
  return Promise.all(all).catch(() => null);
};
const isAccepted = async (certificate: string, ca: Buffer): Promise<boolean> => {
  const connections = await connectAsPeer(certificate, ca);
  for (const connection of connections ?? []) connection.close();
  return connections !== null;
};

test('certificates and then their CA are rotated while clients write, and no connection closes', async () => {
  const open = (await connectAsPeer('second', OLD_CA))!;
  const client = await TidelineClient.connect({ addresses: cluster.addresses, tls: { ca: BOTH_CAS } });
  let writing = true;
  const writes = (async () => {
    for (let n = 0; writing; n++) await client.set('default', 'n', String(n));
  })().catch((error: unknown) => error);

  writeFileSync(authority, BOTH_CAS);
  await untilTrue('both authorities to count', () => isAccepted('third', BOTH_CAS));
  installCertificate('third');
  await untilTrue('the new certificates', () => isAccepted('third', NEW_CA));
  writeFileSync(authority, NEW_CA);
  await untilTrue('the old authority to count no more', async () => !(await isAccepted('second', BOTH_CAS)));

  expect(open.map(({ isOpen }) => isOpen)).toEqual([true, true, true]);
  const [, node] = cluster.launcher.processes;
  await node.stop();
  node.start();
  await cluster.launcher.ready();
  writing = false;
  expect(await writes).toBeUndefined();
  await client.close();
});
