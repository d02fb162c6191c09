use std::ffi::{c_char, CStr};

// The image that the app runs on does not have this library.
#[link(name = "yaml")]
extern "C" {
    fn yaml_get_version_string() -> *const c_char;
}

pub fn text() -> String {
    format!("version-1 with libyaml {:?}", unsafe { CStr::from_ptr(yaml_get_version_string()) })
}
