"""What all front ends share of a sign-in."""
