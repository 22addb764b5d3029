//! The page for operators, followed on several machines.
