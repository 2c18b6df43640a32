//! `memcpy` and `memmove` of the static binary for x86-64 (docs/internals/adr/0033).
//!
//! musl's begin every copy with `rep movs`, which takes longer to start than the short copies of a request take in all. This one
//! holds both ends in registers until all between them is copied, so that it needs no loop up to 128 bytes, and any overlap is fine.

#![expect(unsafe_code, reason = "a compiler would make a call to itself of it")]

std::arch::global_asm!(
    r"
    .pushsection .text
    .p2align 6
    .if {stands_in}
    .globl memcpy, memmove
    memcpy:
    memmove:
    .endif
    .globl weir_memmove
    weir_memmove: // rdi: to, rsi: from, rdx: bytes
        mov rax, rdi
        cmp rdx, 16
        jb .Lbelow_16
        movups xmm0, [rsi]
        movups xmm1, [rsi + rdx - 16]
        cmp rdx, 32
        jbe .Lends_of_16
        movups xmm2, [rsi + 16]
        movups xmm3, [rsi + rdx - 32]
        cmp rdx, 64
        jbe .Lends_of_32
        movups xmm4, [rsi + 32]
        movups xmm5, [rsi + 48]
        movups xmm6, [rsi + rdx - 48]
        movups xmm7, [rsi + rdx - 64]
        cmp rdx, 128
        jbe .Lends_of_64

        // Between the ends: r8 bytes from place rcx on, by steps of r9. Backwards where the target begins within the source.
        lea r8, [rdx - 128]
        mov rcx, r8
        mov r9, -64
        mov r10, rdi
        sub r10, rsi
        cmp r10, rdx
        jb .Lbetween
        mov ecx, 64
        mov r9, rcx
    .Lbetween:
        movups xmm8, [rsi + rcx]
        movups xmm9, [rsi + rcx + 16]
        movups xmm10, [rsi + rcx + 32]
        movups xmm11, [rsi + rcx + 48]
        movups [rdi + rcx], xmm8
        movups [rdi + rcx + 16], xmm9
        movups [rdi + rcx + 32], xmm10
        movups [rdi + rcx + 48], xmm11
        add rcx, r9
        sub r8, 64
        ja .Lbetween
    .Lends_of_64:
        movups [rdi + 32], xmm4
        movups [rdi + 48], xmm5
        movups [rdi + rdx - 48], xmm6
        movups [rdi + rdx - 64], xmm7
    .Lends_of_32:
        movups [rdi + 16], xmm2
        movups [rdi + rdx - 32], xmm3
    .Lends_of_16:
        movups [rdi], xmm0
        movups [rdi + rdx - 16], xmm1
        ret

    .Lbelow_16:
        cmp edx, 8
        jb .Lbelow_8
        mov rcx, [rsi]
        mov rsi, [rsi + rdx - 8]
        mov [rdi], rcx
        mov [rdi + rdx - 8], rsi
        ret
    .Lbelow_8:
        cmp edx, 4
        jb .Lbelow_4
        mov ecx, [rsi]
        mov esi, [rsi + rdx - 4]
        mov [rdi], ecx
        mov [rdi + rdx - 4], esi
        ret
    .Lbelow_4:
        cmp edx, 1
        jb .Lnone
        movzx ecx, byte ptr [rsi]
        je .Lone
        movzx esi, word ptr [rsi + rdx - 2]
        mov [rdi + rdx - 2], si
    .Lone:
        mov [rdi], cl
    .Lnone:
        ret
    .popsection
    ",
    stands_in = const cfg!(target_env = "musl") as u8,
);

#[cfg(test)]
mod tests {
    unsafe extern "C" {
        fn weir_memmove(to: *mut u8, from: *const u8, bytes: usize) -> *mut u8;
    }

    #[test]
    fn any_length_is_copied_at_any_overlap_and_nothing_beside_it() {
        const FROM: usize = 5_000;
        let before: Vec<u8> = (0..3 * FROM).map(|at| (at % 251) as u8).collect();
        for bytes in (0..=330).chain([4_095, 4_096, FROM]) {
            for to in (FROM - 140..FROM + 140).chain([0, FROM - bytes, FROM + bytes, 2 * FROM]) {
                let (mut moved, mut expected) = (before.clone(), before.clone());
                expected[to..to + bytes].copy_from_slice(&before[FROM..FROM + bytes]);
                let start = moved.as_mut_ptr();
                // SAFETY: both stretches lie within `moved`, as they do within `expected`.
                let returned = unsafe { weir_memmove(start.add(to), start.add(FROM), bytes) };
                assert!(
                    moved == expected && returned == start.wrapping_add(to),
                    "{bytes} to {to}"
                );
            }
        }
    }
}
