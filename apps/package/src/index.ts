/** `tideline`: the client. */
import * as client from '#client';
import { restoreNames } from './exported-names.js';

restoreNames(client);

export * from '#client';
