/** The part of `tideline/nest` that needs only the packages of every Nest application. */
import * as nest from '#client/nest';
import { restoreNames } from './exported-names.js';

restoreNames(nest);

export * from '#client/nest';
