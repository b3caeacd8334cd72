/** A mistake in what the user typed, found before any request is sent. */
export class InputError extends Error {}
