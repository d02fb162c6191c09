"""Task features for builds: output images and cache mounts."""
