//! A list of numbers. The lowest bytes of all numbers are deflated together, then the next bytes, and so on, because
//! bytes of the same weight have similar values.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::state::rows::pack::{self, Packer};

#[derive(Debug, Default, Encode, Decode)]
pub(super) struct Numbers {
    /// Subtracted from each number.
    #[n(0)]
    min: i64,
    /// Number of low bits that are then 0 in all numbers, and are left out.
    #[n(1)]
    shift: u32,
    /// One byte of each number, lowest first. An empty list has none, any other at least one.
    #[n(2)]
    planes: Vec<ByteVec>,
}

impl Numbers {
    pub(super) fn pack(packer: &mut Packer, numbers: &[i64]) -> Self {
        let Some(&min) = numbers.iter().min() else { return Self::default() };
        let used_bits = numbers.iter().fold(0, |bits, number| bits | number.abs_diff(min));
        let shift = used_bits.trailing_zeros() % u64::BITS;
        let planes = (shift..=used_bits.max(1).ilog2()).step_by(8).map(|lowest_bit| {
            let plane: Vec<u8> = numbers.iter().map(|number| (number.abs_diff(min) >> lowest_bit) as u8).collect();
            ByteVec::from(packer.pack_numbers(&plane))
        });
        Self { min, shift, planes: planes.collect() }
    }

    /// One number; `None` if the list is invalid or shorter.
    pub(super) fn get(&self, at: usize) -> Option<i64> {
        let mut number = self.min;
        let mut lowest_bit = self.shift;
        for plane in &self.planes {
            let byte = *pack::unpack(super::TABLE, "", plane).ok()?.get(at)?;
            number = number.wrapping_add(1_i64.checked_shl(lowest_bit)?.wrapping_mul(byte.into()));
            lowest_bit += 8;
        }
        (!self.planes.is_empty()).then_some(number)
    }

    /// `None` unless this is a valid list of `len` numbers.
    pub(super) fn unpack(&self, len: usize) -> Option<Vec<i64>> {
        let mut numbers = Vec::new();
        let mut lowest_bit = self.shift;
        for plane in &self.planes {
            let plane = pack::unpack(super::TABLE, "", plane).ok().filter(|plane| plane.len() == len)?;
            let weight = 1_i64.checked_shl(lowest_bit)?;
            numbers.resize(len, self.min);
            for (number, &byte) in numbers.iter_mut().zip(plane.iter()) {
                *number = number.wrapping_add(weight.wrapping_mul(byte.into()));
            }
            lowest_bit += 8;
        }
        (numbers.len() == len).then_some(numbers)
    }
}
