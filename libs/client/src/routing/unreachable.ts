import { TidelineError } from '#kernel';

/** Other protocols by the fifth byte of their answer to a hello (`HTTP/1.1`, `123#{`, `-ERR`), with their port minus the native port. */
const OTHER_PROTOCOLS: ReadonlyMap<unknown, readonly [name: string, distance: number]> = new Map([
  [0x2f, ['HTTP', -1]],
  [0x7b, ['the protocol of Nest TCP', 1]],
  [0x20, ["Redis's protocol", 2]],
]);

const HOW_TO_START = 'npx tideline start runs a node, whose native port is 7401 unless its options say otherwise';

/** Returns the error for a cluster of which no node answers, with advice for the user. */
export const unreachable = (addresses: readonly string[], error: TidelineError): TidelineError => {
  const other = OTHER_PROTOCOLS.get(error.details['frameVersion']);
  const [address, ...more] = addresses;
  const [, host, port] = /^(.*):(\d+)$/.exec(address) ?? [];
  const right = other === undefined || more.length > 0 ? '' : `: try ${host}:${Number(port) - other[1]}`;
  const message =
    other === undefined
      ? `no node answers at ${addresses.join(', ')} (${error.message}); ${HOW_TO_START}`
      : `${addresses.join(', ')} speaks ${other[0]}, and this client the native protocol, which has a port of its own${right}`;
  return new TidelineError('connection-lost', message, { outcome: 'rejected', cause: error });
};
