// The types of bookings.js. Each command returns the seats that it has taken or released.
import type { Handler } from './commands.js';

export const bookings: {
  readonly book: Handler<{ seats: readonly string[] }, string[]>;
  readonly change: Handler<{ booking: string; seats: readonly string[] }, string[]>;
  readonly cancel: Handler<{ booking: string }, string[]>;
};
