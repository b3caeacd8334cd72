/** Taking one element out of a collection costs about as much as passing this many bytes. */
const ELEMENT_BYTES = 32;

/**
 * Counts the bytes that commands have gone through. A command such as `sintercard` reads large entries and has a short result, so only this
 * count tells a view when many such reads have taken long enough. No command's result depends on it.
 */
export const scanWork = {
  bytes: 0,
  addElements(count: number): void {
    this.bytes += count * ELEMENT_BYTES;
  },
};
