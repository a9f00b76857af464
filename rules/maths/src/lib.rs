//! Deterministic replacements for the C maths functions, exported under their C symbol names. The rules interpreter
//! calls them, including for `**`, and battles must have the same result on every node. C libraries round some of these
//! functions differently, and select implementations by CPU. These are the same Rust code everywhere.
//!
//! Functions that are exact on every platform (`sqrt`, `floor`, `fmod` and similar) are left to the system library.

macro_rules! export_c_functions {
    ($($name:ident($($argument:ident),+);)+) => {
        $(
            /// Equivalent of the C function of the same name.
            // SAFETY: the name and signature match the C function that this one replaces.
            #[unsafe(no_mangle)]
            pub extern "C" fn $name($($argument: f64),+) -> f64 {
                libm::$name($($argument),+)
            }
        )+
    };
}

export_c_functions! {
    acos(x);
    acosh(x);
    asin(x);
    asinh(x);
    atan(x);
    atan2(y, x);
    atanh(x);
    cbrt(x);
    cos(x);
    cosh(x);
    exp(x);
    expm1(x);
    hypot(x, y);
    log(x);
    log10(x);
    log1p(x);
    log2(x);
    pow(x, y);
    sin(x);
    sinh(x);
    tan(x);
    tanh(x);
}
