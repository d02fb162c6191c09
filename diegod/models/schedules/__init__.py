"""Task schedules: cron expressions, time zones, slots (scheduled times), steps and retries."""
