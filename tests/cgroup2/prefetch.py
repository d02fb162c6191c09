"""Builds the images that the suite cgroup2 needs, because its guest has no network."""

from tests.push.base_images import image_source
from tests.push.cluster import MINIMAL_IMAGES
from tests.push.packages import add_debs

if __name__ == "__main__":
    add_debs()
    for name in (*MINIMAL_IMAGES, "nginx:stable"):
        image_source(name)
