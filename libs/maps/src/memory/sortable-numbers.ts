const bits = Buffer.alloc(8);
export const SORTABLE_NUMBER_CHARS = 16;

/** Returns eight bytes that sort as the numbers do. They are valid until the next call. */
export const sortableBitsOf = (value: number): Buffer => {
  // Adding 0 turns −0 into 0.
  bits.writeDoubleBE(value + 0);
  if (value >= 0) bits[0] ^= 0x80;
  else for (let i = 0; i < bits.length; i++) bits[i] ^= 0xff;
  return bits;
};

/** Returns 16 hex digits that sort as the numbers do. */
export const sortableNumber = (value: number): string => sortableBitsOf(value).toString('hex');

/** Returns the number whose `sortableNumber` the text begins with. */
export const numberOfSortable = (text: string): number => {
  bits.write(text.slice(0, SORTABLE_NUMBER_CHARS), 'hex');
  if (bits[0] >= 0x80) bits[0] ^= 0x80;
  else for (let i = 0; i < bits.length; i++) bits[i] ^= 0xff;
  return bits.readDoubleBE();
};
