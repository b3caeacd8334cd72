/** Returns the size of all buffers that these slices keep in memory. */
export const heldBytes = (slices: readonly Uint8Array[]): number =>
  [...new Set(slices.map(({ buffer }) => buffer))].reduce((sum, { byteLength }) => sum + byteLength, 0);

/** Makes so many small buffers that the next one shares no memory with the last, as the other work of a node does. */
export const allocateElsewhere = (): void => {
  for (let i = 0; i < 4; i++) Buffer.allocUnsafe(Buffer.poolSize / 4);
};
