import { COMMAND_NETWORK } from '../../src/net/command-network.js';

/* A command sets the network defaults of its process. One that an earlier file ran in this process must not affect the next. */
Object.assign(COMMAND_NETWORK, { proxy: undefined, awaitsLookups: false });
