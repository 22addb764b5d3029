//! Servers and agents that are started one by one, with options that change or are forgotten.
