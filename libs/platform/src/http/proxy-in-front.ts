import { BlockList, isIP } from 'node:net';

/** Loopback, link-local and private addresses, those that providers share among customers included. */
const NEARBY = new BlockList();
for (const [network, bits] of [
  ['127.0.0.0', 8],
  ['10.0.0.0', 8],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['169.254.0.0', 16],
  ['100.64.0.0', 10],
] as const)
  NEARBY.addSubnet(network, bits, 'ipv4');
NEARBY.addAddress('::1', 'ipv6');
NEARBY.addSubnet('fc00::', 7, 'ipv6');
NEARBY.addSubnet('fe80::', 10, 'ipv6');

/**
 * Implements Fastify's `trustProxy`, which is asked about the peer (hop 0), then about each address of `X-Forwarded-For` from the end. Only
 * the nearest proxy is trusted, because the client may have written the earlier entries of the header.
 */
export const isProxyInFront = (address: string, hop: number): boolean =>
  hop === 0 && NEARBY.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4');
