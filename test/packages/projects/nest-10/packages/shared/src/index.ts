import { z } from 'zod';

export const order = z.object({ customer: z.string(), cents: z.int() });
