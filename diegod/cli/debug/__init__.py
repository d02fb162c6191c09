"""`diegod debug …`: collects diagnostic information for a bug report, without secrets."""
