//! Outages as settlements record them.
